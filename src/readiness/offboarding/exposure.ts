import type { Departure } from '../../config/readiness.ts';
import type { BackupCustodian } from '../../config/wallet-backup.ts';
import type { Roster, RosterEntry } from '../../ceremony-protocol/roster/schema.ts';
import { describeBackupCustodian, describeHolder, type People } from '../answers/people.ts';

/* After the loss of a laptop, its owner may hold shares again: new ones, encrypted to new keys. */

/** Reports whether a share in a seal's roster is in the hands of a person who has left, or on a lost laptop. */
export function isShareExposed(
  departure: Departure,
  people: People,
  seal: string,
  { generation }: Roster,
  entry: RosterEntry,
): boolean {
  if (describeHolder(entry).keys.some((key) => departure.keys.includes(key))) return true;
  return (
    people.isSubjectOf(departure, entry.holder) &&
    (departure.kind === 'person' || generation <= (departure.generations[seal] ?? 0))
  );
}

export function isBackupCustodianExposed(departure: Departure, people: People, custodian: BackupCustodian): boolean {
  if (describeBackupCustodian(custodian).keys.some((key) => departure.keys.includes(key))) return true;
  return departure.kind === 'person' && people.isSubjectOf(departure, custodian.name);
}
