import { QuorateError } from '../../core/errors.ts';
import { readCustodianShareStore } from '../store/share-store.ts';
import { identifyShare } from '../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import { matchesShareFingerprint, type Share } from '../../ceremony-protocol/shares/share.ts';

/**
 * Refuses a "new" share that the custodian already holds. Records contain the encrypted shares, so an invitation could
 * present the share of another cluster as a new one, and the next step would send it to this cluster's servers.
 * @throws QuorateError `invitation-invalid`.
 */
export async function assertShareNotAlreadyHeld(
  home: string,
  share: Share,
  { cluster, ceremony }: { readonly cluster: string; readonly ceremony: string },
  reviewedRosters: readonly Roster[],
): Promise<void> {
  const { entries } = await readCustodianShareStore(home);
  const otherShares = entries.filter((entry) => entry.cluster !== cluster || (entry.ceremony ?? ceremony) !== ceremony);
  const match =
    otherShares.find(({ fingerprints }) =>
      fingerprints.some((fingerprint) => matchesShareFingerprint(share, fingerprint)),
    ) ?? reviewedRosters.find((roster) => identifyShare(roster, share).kind !== 'unknown');
  if (match === undefined) return;
  const message = `the "new" share in the ceremony invitation is a share of ${match.cluster} that you already hold`;
  throw new QuorateError('invitation-invalid', message, { hint: 'Nothing was sent. Warn the other custodians.' });
}
