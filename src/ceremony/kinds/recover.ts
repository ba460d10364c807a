import type { CeremonyKind, CeremonyStep } from '../engine/ceremony-kind.ts';
import { validateSnapshotScript } from '../engine/ceremony-script-schema.ts';
import { describePeerState, isPeerUnsealed, fetchPeerStatuses } from '../cluster/peer-status.ts';
import { prefixWithPeerName } from '../unseal/peer-unseal-state.ts';
import { cleanUpFailedRotationStep } from './recover/cleanup.ts';
import { type RecoverScript, recoverScriptSchema } from './recover/script.ts';
import {
  verifyRecoverySnapshotStep,
  readFailedRotation,
  createFailedRotationRestorePlan,
} from './recover/restore-after-failed-rotation.ts';
import { restoreToEmptyPeerSteps } from './restore/snapshot-restore-steps.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';

/**
 * Brings the old shares, or the old root key, back from a snapshot, when a rotation was only partly written and no peer opens any more.
 * While a single peer is unsealed this is the wrong way: resuming the rotation then loses nothing.
 */
export const recoverCeremony: CeremonyKind<RecoverScript> = {
  name: 'recover',
  schema: recoverScriptSchema,

  faults: validateSnapshotScript,

  async preflight(script, run) {
    const { cluster, signal } = run;
    const surveys = await fetchPeerStatuses(cluster.peers, { signal });
    const open = surveys.filter(isPeerUnsealed);
    const known = script.peer === undefined || cluster.peers.some(({ name }) => name === script.peer);
    const hopeless = open.length > 0 && (await readFailedRotation({ ...run, cluster }, script)).hopeless;
    const findings: PreflightFinding[] = open.map(({ peer }) => ({
      code: 'all-sealed',
      severity: hopeless ? 'ok' : 'error',
      message: `${peer.name} is unsealed${hopeless ? '; the rotation found that neither the new nor the old shares are valid' : ''}`,
      fix: 'Do not restart or seal any peer. Resume the rotation: while a peer is unsealed, that repairs the cluster without data loss.',
    }));
    if (open.length === 0) {
      const states = surveys.map((one) => prefixWithPeerName(one.peer.name, describePeerState(one))).join('; ');
      findings.push(passedCheck('all-sealed', `no peer is unsealed; ${states}`));
    }
    if (!known) {
      const mend = `Peers: ${cluster.peers.map(({ name }) => name).join(', ')}.`;
      findings.push(failedCheck('peer', 'the requested peer is not in this cluster', mend));
    }
    return findings;
  },

  steps(script): readonly CeremonyStep[] {
    const plan = createFailedRotationRestorePlan(script);
    return [
      verifyRecoverySnapshotStep(script),
      ...restoreToEmptyPeerSteps(plan),
      cleanUpFailedRotationStep(script, plan),
    ];
  },
};
