import { promptForShare, type SubmittedShare } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { countShares } from '../../ceremony-protocol/roster/schema.ts';
import { withSharePrompts, hasOnlyOneKeyShare, type ShareSet } from './share-set.ts';

/**
 * Prompts local custodians for shares and checks each against the roster. Sends none to a server.
 * @param onShare receives each share, and must wipe it.
 * @returns the custodians' names by x-coordinate; fewer than `needed` if no more shares are entered.
 */
export async function collectSharesLocally(
  run: CeremonyContext,
  set: ShareSet,
  needed: number,
  onShare: (submitted: SubmittedShare) => void,
): Promise<ReadonlyMap<string, string>> {
  const holders = new Map<string, string>();
  while (holders.size < needed) {
    const submitted = await promptForShare(
      withSharePrompts(run, set),
      {
        needed,
        given: holders.size,
        ...(set.roster === undefined ? {} : { shares: countShares(set.roster) }),
        present: [...holders.values()],
        peers: [],
        single: hasOnlyOneKeyShare(set, needed),
        taken: new Set(holders.keys()),
      },
      // Never accept an unlisted share: it would prove nothing.
      { unlistedShare: false, roster: set.roster },
    );
    if (submitted === null) break;
    holders.set(submitted.share.x, submitted.admission.holder ?? 'somebody');
    onShare(submitted);
  }
  return holders;
}
