import { promptForShare, type SubmittedShare } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { countShares } from '../roster/schema.ts';
import { createContextPromptingForShares, hasOnlyOneKeyShare, type ShareSet } from './share-set.ts';

/**
 * Asks people in the room for shares that no server gets: each is checked against the roster.
 * @param take is given each share, and wipes it.
 * @returns who gave one, by their x; fewer than needed when nobody else does.
 */
export async function collectSharesLocally(
  run: CeremonyContext,
  set: ShareSet,
  needed: number,
  take: (given: SubmittedShare) => void,
): Promise<ReadonlyMap<string, string>> {
  const holders = new Map<string, string>();
  while (holders.size < needed) {
    const given = await promptForShare(
      createContextPromptingForShares(run, set),
      {
        needed,
        given: holders.size,
        ...(set.roster === undefined ? {} : { shares: countShares(set.roster) }),
        present: [...holders.values()],
        peers: [],
        single: hasOnlyOneKeyShare(set, needed),
        taken: new Set(holders.keys()),
      },
      // Never unlisted: it would prove nothing.
      { unlistedShare: false, roster: set.roster },
    );
    if (given === null) break;
    holders.set(given.share.x, given.admission.holder ?? 'somebody');
    take(given);
  }
  return holders;
}
