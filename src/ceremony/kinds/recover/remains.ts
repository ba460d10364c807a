import type { Session } from '../../../vault/peer.ts';
import type { Run, Step } from '../../kind.ts';
import { releaseLock } from '../../lock.ts';
import { RotationOperation } from '../../rotation/operation.ts';
import { chosenPeer, type RestorePlan } from '../restore/plan.ts';
import { remainsStep } from '../restore/remains.ts';
import type { RecoverScript } from './script.ts';
import { type FailedRotation, failedRotation } from './source.ts';

/** Removes what the failed rotation has left in its snapshot. */
export function rotationRemainsStep(script: RecoverScript, plan: RestorePlan): Step {
  return remainsStep(plan, {
    title: 'root tokens that came back are counted; the lock and backup of the rotation go; what is lost is said',
    notes: async (run) => notes(chosenPeer(run, plan).name, await failedRotation(run, script)),
    cleanUps: [
      async (run, session) => freeLock(run, session, (await failedRotation(run, script)).id),
      async (run, session) => deleteBackup(run, session, await failedRotation(run, script)),
    ],
  });
}

function notes(peer: string, { taken, opensItself, purpose, issued }: FailedRotation): readonly string[] {
  const joining = `The other peers join with empty data folders${opensItself ? '' : ', and the old shares'}: set their old ones aside, start them while ${peer} is unsealed`;
  const dead = 'The new shares of the failed rotation';
  return [
    `Lost: everything written after the snapshot of ${taken}. It is only in the data folders that were set aside.`,
    'Tokens and secrets that were revoked after the snapshot may live again: go through them, and revoke them once more.',
    opensItself ? `${joining}; they open themselves.` : `${joining}, then run quorate unseal.`,
    ...(issued === undefined
      ? []
      : [
          purpose === 'rotate-root-key'
            ? `${dead} open nothing that is in use. They still open the data that was set aside: destroy both together.`
            : `${dead} are void: destroy them. quorate drill shows that the old ones are live again.`,
        ]),
  ];
}

/** The snapshot was taken while the rotation held the lock. */
async function freeLock(run: Run, session: Session, ceremony: string): Promise<void> {
  if (!(await releaseLock(session, { ceremony }))) return;
  await run.record({ event: 'note', text: `the ceremony lock of ${ceremony}, which came back, is free` });
}

/** A snapshot taken during a rotation brings its encrypted copy of the new shares back. */
async function deleteBackup(run: Run, session: Session, { purpose }: FailedRotation): Promise<void> {
  const operation = await RotationOperation.on(session, purpose);
  if ((await operation.backup()) === undefined) return;
  await operation.deleteBackup();
  await run.record({
    event: 'destroyed',
    what: "the server's copy of the dead new shares, which came back with the snapshot",
    how: 'deleted',
  });
}
