import { setTimeout as sleep } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { loadCustodianReceiptsForRotation } from '../remote/custodian-receipt-store.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { ActiveNodeSession, FAILOVER_ERROR_CODES } from '../../ceremony-protocol/cluster/active-node.ts';
import { storeNonceInCeremonyLock } from '../cluster/ceremony-lock-steps.ts';
import {
  type RotationAttempt,
  getCurrentRotationAttempt,
  hasSameLeaderSinceLastShare,
  wasLastShareEnteredLocally,
} from './attempt-state.ts';
import {
  RotationOperation,
  type KeyRotationKind,
  type RotationRequest,
} from '../../ceremony-protocol/operations/rotation-api.ts';
import type { RekeyOrGenerateRootStatus } from '../../ceremony-protocol/operations/rekey-and-generate-root-responses.ts';
import { wasKeyOperationStartedByCeremony, recordKeyOperationStart } from '../quorum/start-rekey-or-generate-root.ts';
import { cancelStaleKeyOperations } from './cancel-stale-rekey-or-generate-root.ts';
import type { StartedRotation } from './collect-shares.ts';
import { recordResponseAuditHmacs } from '../../record/audit/audit-hmacs.ts';

const MAX_ATTEMPTS = 4;
const LEADER_CHANGE_DELAY_MS = 2000;

/**
 * Cancels stale operations on all peers, starts a rotation on the active node, and runs `work` with it. After a leader
 * change, cancels everything and starts again, unless the final request may have been sent, which must be resolved
 * first. Cancels the rotation if `work` fails, and leaves it unchanged if `work` succeeds.
 */
export async function withStartedRotation<T>(
  run: CeremonyContext,
  purpose: KeyRotationKind,
  use: StartedRotation['use'],
  request: RotationRequest,
  work: (started: StartedRotation) => Promise<T>,
  options: { readonly tolerate?: boolean } = {},
): Promise<T> {
  for (let attempts = 1; ; attempts += 1) {
    await cancelStaleKeyOperations(run, { tolerate: options.tolerate === true || attempts > 1 });
    let leadership: ActiveNodeSession | undefined;
    let operation: RotationOperation | undefined;
    try {
      leadership = await ActiveNodeSession.find(run);
      operation = await RotationOperation.on(leadership.session, purpose);
      const nonce = await start(run, leadership, operation, use, request);
      await storeNonceInCeremonyLock(run, leadership, nonce);
      return await work({ use, purpose, leadership, operation, nonce });
    } catch (error) {
      // An abandoned operation would block others, or reappear later.
      if (leadership !== undefined && operation !== undefined)
        await cancelOwnRotation(run, leadership, operation).catch(() => undefined);
      const isOutcomeUnknown = use === 'rotation' && getCurrentRotationAttempt(run.events)?.lastCallSent === true;
      if (
        !isQuorateError(error) ||
        !FAILOVER_ERROR_CODES.has(error.code) ||
        attempts === MAX_ATTEMPTS ||
        isOutcomeUnknown
      )
        throw error;
      run.people.say(`${error.message}. The ${use} starts again from the beginning; submit the shares again.`);
      await run.record({
        event: 'exception',
        expected: `no leader change during the ${use}`,
        happened: `${error.code}: ${error.message}`.slice(0, 390),
        decision: `the ${use} was cancelled on every peer and started again`,
        by: 'quorate',
      });
      // A peer that has just lost leadership does not report its own operations at once.
      await sleep(LEADER_CHANGE_DELAY_MS, undefined, { signal: run.signal });
    } finally {
      leadership?.close();
    }
  }
}

/**
 * Cancels the rotation only if this ceremony started it. If the last share was recorded as being sent but was never
 * submitted, records that.
 * @returns true if the last share was recorded as void.
 * @throws QuorateError as `RotationOperation.cancel`.
 */
export async function cancelOwnRotation(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  operation: RotationOperation,
): Promise<boolean> {
  const { started, nonce, progress } = await operation.status();
  if (!started || !wasKeyOperationStartedByCeremony(run.events, nonce, progress)) return false;
  const before = await operation.cancel(nonce);
  const attempt = getCurrentRotationAttempt(run.events);
  if (before === undefined || attempt?.nonce !== nonce || !attempt.lastCallSent) return false;
  if (!(await wasLastShareNeverSubmitted(run, leadership, attempt, before))) return false;
  await run.record({ event: 'last-share.void', operation: 'rotation', reason: 'not given' });
  return true;
}

/**
 * Reports whether a cancelled rotation certainly never received its last share. Progress alone is not enough: after a
 * failed write, the rotation waits for shares again with a progress of zero.
 */
async function wasLastShareNeverSubmitted(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  attempt: RotationAttempt,
  { progress, required }: RekeyOrGenerateRootStatus,
): Promise<boolean> {
  // With local custodians, all other shares had been counted when the last one was entered.
  if (wasLastShareEnteredLocally(attempt)) return required > 1 && progress === required - 1;
  // With remote custodians, a failed write shows as a leader change, or in the last custodian's receipt.
  if (!hasSameLeaderSinceLastShare(attempt, leadership)) return false;
  const { signal } = new AbortController(); // also after Ctrl-C
  await leadership.check({ signal });
  const receipts = await loadCustodianReceiptsForRotation(run, attempt.nonce);
  const wereAllCounted = receipts.every(({ said }) =>
    said.every(({ answer }) => ['counted', 'again'].includes(answer)),
  );
  return wereAllCounted && progress < required;
}

async function start(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  operation: RotationOperation,
  use: StartedRotation['use'],
  request: RotationRequest,
): Promise<string> {
  await leadership.check(run);
  const { nonce, shares, threshold, replyText } = await recordKeyOperationStart(run, use, () =>
    operation.start(request),
  );
  if (nonce === '' || shares !== request.shares || threshold !== request.threshold) {
    throw new QuorateError(
      'server-response',
      `${operation.peer} started a rotation without a nonce, or with a different share count or threshold than requested`,
    );
  }
  await run.record({
    event: 'request',
    peer: operation.peer,
    request: `PUT ${operation.path}/init`,
    expected: { started: true, shares: request.shares, threshold: request.threshold },
    actual: { started: true, shares, threshold, nonce, for: use },
  });
  await recordResponseAuditHmacs(run, operation.session, { purpose: operation.purpose, nonce, replyText });
  return nonce;
}
