import type { PeerSession } from '../../../vault/cluster/peer.ts';
import type { CeremonyContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { releaseCeremonyLock } from '../../cluster/ceremony-lock.ts';
import { RotationOperation } from '../../../ceremony-protocol/operations/rotation-api.ts';
import { selectRestorePeer, type SnapshotRestorePlan } from '../restore/snapshot-restore-plan.ts';
import { LOST_LEASES_NOTE, postRestoreCleanupStep } from '../restore/cleanup.ts';
import type { RecoverScript } from '../../../ceremony-protocol/scripts/recover.ts';
import { type FailedRotation, readFailedRotation } from './restore-after-failed-rotation.ts';

/** Removes the state that the failed rotation left in its snapshot. */
export function cleanUpFailedRotationStep(script: RecoverScript, plan: SnapshotRestorePlan): CeremonyStep {
  return postRestoreCleanupStep(plan, {
    title:
      "remove the failed rotation's lock and share backup, count the root tokens in the snapshot, and report which data is lost",
    notes: async (run) => formatRecoveryNotes(selectRestorePeer(run, plan).name, await readFailedRotation(run, script)),
    cleanUps: [
      async (run, session) => releaseRestoredLock(run, session, (await readFailedRotation(run, script)).id),
      async (run, session) => deleteBackup(run, session, await readFailedRotation(run, script)),
    ],
  });
}

function formatRecoveryNotes(peer: string, { taken, opensItself, purpose, issued }: FailedRotation): readonly string[] {
  const joinInstruction = `The other peers must join with empty data folders${opensItself ? '' : ', and need the old shares'}: move their old folders aside, start them while ${peer} is unsealed`;
  const subject = 'The new shares of the failed rotation';
  return [
    `Everything written after the snapshot of ${taken} is lost. It remains only in the data folders that were set aside.`,
    'Tokens and secrets that were revoked after the snapshot may be valid again: review them, and revoke them again.',
    LOST_LEASES_NOTE,
    opensItself ? `${joinInstruction}; they auto-unseal.` : `${joinInstruction}, then run quorate unseal.`,
    ...(issued === undefined
      ? []
      : [
          purpose === 'rotate-root-key'
            ? `${subject} do not unseal the restored cluster. They still decrypt the data that was set aside: destroy those shares and that data together.`
            : `${subject} are invalid: destroy them. Run quorate drill to verify that the old shares are valid again.`,
        ]),
  ];
}

/** Releases the failed rotation's lock, which it held when the snapshot was taken. */
async function releaseRestoredLock(run: CeremonyContext, session: PeerSession, ceremony: string): Promise<void> {
  if (!(await releaseCeremonyLock(session, { ceremony }))) return;
  await run.record({
    event: 'note',
    text: `released the ceremony lock of ${ceremony}, which was restored with the snapshot`,
  });
}

/** Deletes the encrypted backup of the new shares, which a snapshot taken during a rotation restores. */
async function deleteBackup(run: CeremonyContext, session: PeerSession, { purpose }: FailedRotation): Promise<void> {
  const operation = await RotationOperation.on(session, purpose);
  if ((await operation.backup()) === undefined) return;
  await operation.deleteBackup();
  await run.record({
    event: 'destroyed',
    what: "the server's backup of the invalid new shares, which was restored with the snapshot",
    how: 'deleted',
  });
}
