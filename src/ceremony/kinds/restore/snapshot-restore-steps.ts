import type { CeremonyContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { TemporaryCluster } from '../../snapshot/init-before-restore.ts';
import { startEmptyPeerStep, initialiseEmptyPeerStep, forceRestoreStep } from './restore-to-empty-peer.ts';
import type { SnapshotRestorePlan } from './snapshot-restore-plan.ts';
import { verifyClusterIdStep, restartRestoredPeerStep, unsealRestoredPeerStep } from './restart-and-unseal.ts';

/**
 * Returns the steps that restore a snapshot to one empty peer and unseal it.
 * @param check runs before the peer is initialised, and may throw to stop the restore.
 */
export function createEmptyPeerRestoreSteps(
  plan: SnapshotRestorePlan,
  check?: (run: CeremonyContext) => Promise<void>,
): readonly CeremonyStep[] {
  const temporaryCluster = new TemporaryCluster();
  const loadSteps = [
    startEmptyPeerStep(plan),
    initialiseEmptyPeerStep(plan, temporaryCluster, check),
    forceRestoreStep(plan, temporaryCluster),
  ];
  return [
    ...loadSteps,
    restartRestoredPeerStep(plan, loadSteps),
    unsealRestoredPeerStep(plan),
    verifyClusterIdStep(plan),
  ];
}
