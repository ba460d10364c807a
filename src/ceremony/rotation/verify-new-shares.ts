import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { type ActiveNodeSession, withActiveNodeChangeDetection } from '../../ceremony-protocol/cluster/active-node.ts';
import { isPeerUnsealed, fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { getCurrentRotationAttempt } from './attempt-state.ts';
import { requestNewShares, fetchNewSharesFromRekeyBackup, verifyCustodiansCanDecrypt } from './issue-shares.ts';
import { RotationOperation } from '../../ceremony-protocol/operations/rotation-api.ts';
import { requireRotationAttempt, getNewShareSet, type RotationPlan } from './plan.ts';
import { recordValidShareSet } from './resolve-unknown-outcome.ts';
import { ensureRecentSnapshot, takeCeremonySnapshot } from './pre-rotation-snapshot.ts';
import { collectNewShares } from './collect-shares.ts';
import { checkRaftVoters } from './raft-voters.ts';
import {
  readOverriddenChecks,
  failedCheck,
  findingsToErrorDetails,
  serialisePreflightFinding,
} from '../preflight/findings.ts';
import { isErrorFinding } from '../../core/diagnostic-finding.ts';

const MAX_ATTEMPTS = 3;
const ROTATION_PENDING_HINT =
  'Nothing has taken effect, and the rotation is pending on the active node. Fix these problems and resume the ceremony.';

/** Submits the new shares for verification, which commits the rotation. */
export function createVerifyNewSharesStep(plan: RotationPlan): CeremonyStep {
  return {
    id: 'verify',
    title: `submit ${plan.threshold} new shares to make the rotation take effect`,
    who: 'custodians',
    done: (run) => getCurrentRotationAttempt(run.events)?.lastCallSent === true,
    async run(run) {
      for (let attempts = 1; ; attempts += 1) {
        try {
          await verify(run, plan);
          return;
        } catch (error) {
          const isFinalRequestSent = getCurrentRotationAttempt(run.events)?.lastCallSent === true;
          if (isFinalRequestSent || !isQuorateError(error, 'leader-changed') || attempts === MAX_ATTEMPTS) throw error;
          // Nothing has taken effect and the issued shares are invalid, so repeat all earlier steps.
          run.people.say(`${error.message}. The rotation starts again from the old shares.`);
          await requestNewShares(run, plan);
          await fetchNewSharesFromRekeyBackup(run, plan);
          await verifyCustodiansCanDecrypt(run, plan);
          await takeCeremonySnapshot(run, plan);
        }
      }
    },
  };
}

async function verify(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  const { nonce } = requireRotationAttempt(run);
  return withActiveNodeChangeDetection(run, async (leadership) => {
    const operation = await RotationOperation.on(leadership.session, plan.purpose);
    if (!(await operation.holds(nonce))) {
      throw new QuorateError(
        'leader-changed',
        `${operation.peer} is now the active node, and has no state for this rotation`,
      );
    }
    // With remote custodians, the check runs just before the invitation, after which any share may be the last.
    if (run.remote === undefined) await assertReadyToCompleteRotation(run, leadership, ROTATION_PENDING_HINT);
    const outcome = await collectNewShares(run, plan.purpose, leadership, getNewShareSet(run, plan), async () => {
      await assertReadyToCompleteRotation(run, leadership, ROTATION_PENDING_HINT);
      await ensureRecentSnapshot(run, plan);
    });
    if (outcome.kind === 'complete') {
      await recordValidShareSet(
        run,
        { set: 'new', by: 'the reply' },
        'the server accepted the last share (200): the NEW shares are valid',
      );
    }
    // The next step resolves any other outcome, and checks the cluster before it acts.
  });
}

/**
 * Repeats the preflight's health checks: losing Raft quorum during the final request can leave it partly written
 * (OpenBao 2.7.2).
 * @param hint describes the rotation's state and the next action, for the error.
 * @throws QuorateError `preflight-failed`; `leader-changed`, which takes precedence, if the leader has changed.
 */
export async function assertReadyToCompleteRotation(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  hint: string,
): Promise<void> {
  await leadership.check(run);
  const statuses = await fetchClusterStatus(run);
  const sealedFindings = statuses
    .filter((one) => !isPeerUnsealed(one))
    .map(({ peer, state }) =>
      failedCheck('unsealed', `${peer.name} is ${state}`, 'Start and unseal every peer, then resume.'),
    );
  const voterFindings = sealedFindings.length > 0 ? [] : await checkRaftVoters(run, leadership.session);
  for (const finding of [...sealedFindings, ...voterFindings]) {
    await run.record({ event: 'check', ...serialisePreflightFinding(finding) });
  }
  const overridden = readOverriddenChecks(run.events);
  const failures = [...sealedFindings, ...voterFindings]
    .filter(isErrorFinding)
    .filter(({ code }) => !overridden.has(code));
  if (failures.length === 0) return;
  await leadership.check(run);
  throw new QuorateError(
    'preflight-failed',
    'the cluster is not healthy, so the final request of the rotation was not sent',
    {
      faults: findingsToErrorDetails(failures),
      hint,
    },
  );
}
