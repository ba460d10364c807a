import type { CeremonyInvitation } from '../../ceremony-protocol/messages/invitation.ts';
import { findRosterEntryByCustodian } from '../../ceremony-protocol/roster/roster.ts';
import type { Roster, RosterEntry } from '../../ceremony-protocol/roster/schema.ts';
import type { ShareOrigin } from '../decision/facts.ts';
import { readCustodianShareStore, matchesRosterEntry } from '../store/share-store.ts';

/**
 * Classifies the share that an invitation requests by its fingerprint. The share that is later read must have this
 * fingerprint, so the invitation cannot mislabel it.
 */
export async function findShareOrigin(
  { home, name }: { readonly home: string; readonly name: string },
  { roster, ceremony }: CeremonyInvitation,
  ownRoster: Roster | undefined,
): Promise<ShareOrigin> {
  const requested = findRosterEntryByCustodian(roster, name);
  if (requested === undefined) return 'new';
  // One share has several fingerprints if its decryption was proved more than once.
  const { entries } = await readCustodianShareStore(home);
  const stored = entries.findLast((entry) => matchesRosterEntry(entry, [requested]));
  const hashes = [requested.fingerprint, ...(stored?.fingerprints ?? [])].map(({ sha256 }) => sha256);
  const isIn = (listed: readonly Pick<RosterEntry, 'fingerprint'>[] = []): boolean =>
    listed.some(({ fingerprint }) => hashes.includes(fingerprint.sha256));
  if (isIn(ownRoster?.shares)) return 'current';
  if (isIn(ownRoster?.previous)) return 'previous';
  return stored?.ceremony === ceremony ? 'new' : 'unlisted';
}
