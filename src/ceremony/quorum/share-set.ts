import { omitUndefined } from '../../core/omit-undefined.ts';
import { type CeremonyContext, overrideCeremonyContext } from '../engine/ceremony-kind.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import { countShares } from '../../ceremony-protocol/roster/schema.ts';

/** The shares of one generation, for prompting and checking. */
export interface ShareSet {
  /** The name used in messages: `the shares`, `the old shares`, `the new shares`. */
  readonly name: string;
  /** True if this ceremony issued the shares. */
  readonly isNew?: boolean;
  /** Without a roster, shares are accepted unchecked (an accepted exception). */
  readonly roster?: Roster;
}

/** Returns the set of shares that was valid when the ceremony started. */
export function getCurrentShareSet(run: Pick<CeremonyContext, 'roster'>, name: string): ShareSet {
  return run.roster === undefined ? { name } : { name, roster: run.roster };
}

export function hasOnlyOneKeyShare({ roster }: ShareSet, required: number): boolean {
  return roster === undefined ? required === 1 : countShares(roster) === 1;
}

/** Returns a context whose prompts ask for the shares of this set. */
export function withSharePrompts(run: CeremonyContext, { name, isNew, roster }: ShareSet): CeremonyContext {
  const holders = roster?.shares.map(({ holder }) => holder);
  const nextShare: CeremonyContext['people']['nextShare'] = (request) =>
    run.people.nextShare({ ...request, wanted: name, ...omitUndefined({ isNew, holders }) });
  return overrideCeremonyContext(run, { people: { nextShare } });
}
