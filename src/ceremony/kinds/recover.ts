import type { CeremonyKind, CeremonyStep } from '../engine/ceremony-kind.ts';
import { describePeerState, isPeerUnsealed, fetchPeerStatuses } from '../../ceremony-protocol/cluster/peer-status.ts';
import { prefixWithPeerName } from '../unseal/peer-unseal-state.ts';
import { cleanUpFailedRotationStep } from './recover/cleanup.ts';
import { type RecoverScript, RECOVER_FORMAT } from '../../ceremony-protocol/scripts/recover.ts';
import {
  checkSnapshotAndRosterStep,
  readFailedRotation,
  createFailedRotationRestorePlan,
} from './recover/restore-after-failed-rotation.ts';
import { createEmptyPeerRestoreSteps } from './restore/snapshot-restore-steps.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';

/**
 * Restores the old shares or root key from a snapshot, after a partly written rotation left no peer able to unseal.
 * While any peer is still unsealed, resume the rotation instead, which loses no data.
 */
export const recoverCeremony: CeremonyKind<RecoverScript> = {
  ...RECOVER_FORMAT,
  async preflight(script, run) {
    const { cluster, signal } = run;
    const statuses = await fetchPeerStatuses(cluster.peers, { signal });
    const unsealed = statuses.filter(isPeerUnsealed);
    const isKnownPeer = script.peer === undefined || cluster.peers.some(({ name }) => name === script.peer);
    const hasNoValidShares = unsealed.length > 0 && (await readFailedRotation({ ...run, cluster }, script)).hopeless;
    const findings: PreflightFinding[] = unsealed.map(({ peer }) => ({
      code: 'all-sealed',
      severity: hasNoValidShares ? 'ok' : 'error',
      message: `${peer.name} is unsealed${hasNoValidShares ? '; the rotation found that neither the new nor the old shares are valid' : ''}`,
      fix: 'Do not restart or seal any peer. Resume the rotation instead: it can repair the cluster without data loss as long as one peer is unsealed.',
    }));
    if (unsealed.length === 0) {
      const states = statuses.map((one) => prefixWithPeerName(one.peer.name, describePeerState(one))).join('; ');
      const subject = statuses.some(({ state }) => state === 'unreachable') ? 'no reachable peer' : 'no peer';
      findings.push(passedCheck('all-sealed', `${subject} is unsealed; ${states}`));
    }
    if (!isKnownPeer) {
      const fix = `Peers: ${cluster.peers.map(({ name }) => name).join(', ')}.`;
      findings.push(failedCheck('peer', 'the requested peer is not in this cluster', fix));
    }
    return findings;
  },

  steps(script): readonly CeremonyStep[] {
    const plan = createFailedRotationRestorePlan(script);
    return [
      checkSnapshotAndRosterStep(script),
      ...createEmptyPeerRestoreSteps(plan),
      cleanUpFailedRotationStep(script, plan),
    ];
  },
};
