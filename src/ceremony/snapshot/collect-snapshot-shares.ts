import { QuorateError } from '../../core/errors.ts';
import { type CeremonyContext, overrideCeremonyContext } from '../engine/ceremony-kind.ts';
import type { InMemoryShares } from '../quorum/in-memory-shares.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { findRecordedChecks } from '../../record/events.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';

const SNAPSHOT_DECRYPTED_CHECK = 'snapshot-opens';

/** Hint for when quorate chose the wrong roster for a snapshot. A resumed ceremony keeps its choice. */
export const WRONG_SNAPSHOT_SHARES_HINT =
  'A snapshot needs the shares that were valid when it was taken. To use other shares, start again with --generation N, or with --roster FILE from the record of their rotation.';

/** Returns the share set with which to prompt for the snapshot's shares. */
export function getSnapshotShareSet(run: Pick<CeremonyContext, 'roster'>, roster: Roster | undefined): ShareSet {
  if (roster === undefined) return { name: 'the shares' };
  return { name: roster.generation < (run.roster?.generation ?? 0) ? 'the old shares' : 'the shares', roster };
}

/** Like `InMemoryShares.collect`, but explains that a share missing from the roster may be from another generation. */
export function collectSnapshotShares(
  run: CeremonyContext,
  shares: InMemoryShares,
  set: ShareSet,
  threshold: number,
): Promise<void> {
  const refused: CeremonyContext['people']['refused'] = (error) => {
    if (error.code !== 'share-unknown' && error.code !== 'share-generation') return run.people.refused(error);
    const message = `this share is not from share generation ${set.roster?.generation ?? 0}, which quorate expects for this snapshot. Not sent.`;
    return run.people.refused(new QuorateError(error.code, message, { hint: WRONG_SNAPSHOT_SHARES_HINT }));
  };
  return shares.collect(overrideCeremonyContext(run, { people: { refused } }), set, threshold);
}

/** Records that a server decrypted the snapshot with shares of this set. */
export async function recordSnapshotDecrypted(
  run: CeremonyContext,
  { roster }: ShareSet,
  finding: string,
  extraFacts: Readonly<Record<string, string>> = {},
): Promise<void> {
  const facts = { generation: roster?.generation ?? null, ...extraFacts };
  await run.record({ event: 'check', code: SNAPSHOT_DECRYPTED_CHECK, ok: true, finding: finding.slice(0, 390), facts });
}

export const areSnapshotSharesVerified = ({ events }: Pick<CeremonyContext, 'events'>): boolean =>
  findRecordedChecks(events, SNAPSHOT_DECRYPTED_CHECK).length > 0;
