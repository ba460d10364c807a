import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { fetchClusterStatus, isPeerUnsealed } from '../../../ceremony-protocol/cluster/peer-status.ts';
import type { CeremonyStep } from '../../engine/ceremony-kind.ts';
import {
  isRestorePending,
  isSnapshotRestored,
  type SnapshotRestorePlan,
  type SnapshotToRestore,
} from './snapshot-restore-plan.ts';

const STATUS_TIMEOUT_MS = 5000;

/** A server that cannot set up the snapshot's audit devices unseals, but stays a standby (HashiCorp Vault 2.0.1). */
export function describeAuditDeviceCause({ requires }: Pick<SnapshotToRestore, 'requires'>): string {
  const devices = requires?.['audit-devices'];
  if (devices?.length === 0) return "Check the server's log.";
  const list = devices?.map(({ path, type, target }) => `${path} at ${target ?? type}`).join(', ');
  return (
    `A likely cause is an audit device of the snapshot${list === undefined ? '' : ` (${list})`} that the server ` +
    'cannot open: its log then says "failed to setup audit table", and names the path. Create that path for the ' +
    "server's user."
  );
}

/** Wraps a step, so that its error names the likely cause if the restored servers are unsealed but none is active. */
export function withInactiveServerDiagnosis(step: CeremonyStep, plan: SnapshotRestorePlan): CeremonyStep {
  return {
    ...step,
    async run(run) {
      try {
        await step.run(run);
      } catch (error) {
        if (!isQuorateError(error, 'not-ready') || !(isSnapshotRestored(run) || isRestorePending(run))) throw error;
        const unsealed = (await fetchClusterStatus(run, STATUS_TIMEOUT_MS)).filter(isPeerUnsealed);
        if (unsealed.length === 0 || unsealed.some(({ state }) => state === 'active')) throw error;
        const names = unsealed.map(({ peer }) => peer.name).join(', ');
        const cause = describeAuditDeviceCause(await plan.source(run));
        throw new QuorateError(error.code, error.message, {
          faults: error.faults,
          hint: `Unsealed, but not active: ${names}. ${cause} ${error.hint ?? 'Then resume the ceremony.'}`,
        });
      }
    },
  };
}
