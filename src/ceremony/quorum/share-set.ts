import { omitUndefined } from '../../core/omit-undefined.ts';
import { type CeremonyContext, overrideCeremonyContext } from '../engine/ceremony-kind.ts';
import type { Roster } from '../roster/schema.ts';
import { countShares } from '../roster/schema.ts';

/** The shares of one generation, as people are asked for them. */
export interface ShareSet {
  /** For people: `the shares`, `the old shares`, `the new shares`. */
  readonly name: string;
  /** This ceremony has issued them. */
  readonly isNew?: boolean;
  /** Without one, shares are taken as they come (an accepted exception). */
  readonly roster?: Roster;
}

/** The shares that open the cluster before a ceremony. */
export function getCurrentShareSet(run: Pick<CeremonyContext, 'roster'>, name: string): ShareSet {
  return run.roster === undefined ? { name } : { name, roster: run.roster };
}

export function hasOnlyOneKeyShare({ roster }: ShareSet, required: number): boolean {
  return roster === undefined ? required === 1 : countShares(roster) === 1;
}

/** A run whose people are asked for the shares of this set. */
export function createContextPromptingForShares(
  run: CeremonyContext,
  { name, isNew, roster }: ShareSet,
): CeremonyContext {
  const holders = roster?.shares.map(({ holder }) => holder);
  const nextShare: CeremonyContext['people']['nextShare'] = (request) =>
    run.people.nextShare({ ...request, wanted: name, ...omitUndefined({ isNew, holders }) });
  return overrideCeremonyContext(run, { people: { nextShare } });
}
