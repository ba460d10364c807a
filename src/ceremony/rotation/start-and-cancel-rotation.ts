import { setTimeout as sleep } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { loadCustodianReceiptsForRotation } from '../remote/custodian-receipt-store.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { ActiveNodeSession, FAILOVER_ERROR_CODES } from '../cluster/active-node.ts';
import { storeNonceInCeremonyLock } from '../cluster/ceremony-lock-steps.ts';
import {
  type RotationAttempt,
  getCurrentRotationAttempt,
  hasSameLeaderSinceLastShare,
  wasLastShareEnteredLocally,
} from './attempt-state.ts';
import { RotationOperation, type KeyRotationKind, type RotationRequest } from './rotation-api.ts';
import type { KeyOperationStatus } from '../quorum/key-operation-responses.ts';
import { wasKeyOperationStartedByCeremony, recordKeyOperationStart } from '../quorum/started-key-operations.ts';
import { cancelStaleKeyOperations } from './cancel-stale-key-operations.ts';
import type { StartedRotation } from './collect-shares.ts';
import { recordResponseAuditHmacs } from '../record/audit/audit-hmacs.ts';

const MAX_ATTEMPTS = 4;
const LEADER_CHANGE_DELAY_MS = 2000;

/**
 * Starts an operation on the active peer, with nothing else under way on any, and does `work` with it. When the
 * leadership changes, all is cancelled everywhere and it starts again, unless the last call of a rotation may have been
 * made: that is settled first. When `work` fails it is cancelled; when it succeeds it stays as it is.
 */
export async function withRotationOperation<T>(
  run: CeremonyContext,
  purpose: KeyRotationKind,
  use: StartedRotation['use'],
  request: RotationRequest,
  work: (started: StartedRotation) => Promise<T>,
  options: { readonly tolerate?: boolean } = {},
): Promise<T> {
  for (let tries = 1; ; tries += 1) {
    await cancelStaleKeyOperations(run, { tolerate: options.tolerate === true || tries > 1 });
    let leadership: ActiveNodeSession | undefined;
    let operation: RotationOperation | undefined;
    try {
      leadership = await ActiveNodeSession.find(run);
      operation = await RotationOperation.on(leadership.session, purpose);
      const nonce = await start(run, leadership, operation, use, request);
      await storeNonceInCeremonyLock(run, leadership, nonce);
      return await work({ use, purpose, leadership, operation, nonce });
    } catch (error) {
      // An operation without an owner only stands in the way, or comes alive later.
      if (leadership !== undefined && operation !== undefined)
        await cancelOwnRotation(run, leadership, operation).catch(() => undefined);
      const unsettled = use === 'rotation' && getCurrentRotationAttempt(run.events)?.lastCallSent === true;
      if (!isQuorateError(error) || !FAILOVER_ERROR_CODES.has(error.code) || tries === MAX_ATTEMPTS || unsettled)
        throw error;
      run.people.say(`${error.message}. The ${use} starts again from the beginning; submit the shares again.`);
      await run.record({
        event: 'exception',
        expected: `no leader change during the ${use}`,
        happened: `${error.code}: ${error.message}`.slice(0, 390),
        decision: 'cancelled on every peer and started again',
        by: 'quorate',
      });
      // A peer that has just lost the leadership does not tell at once what it still holds.
      await sleep(LEADER_CHANGE_DELAY_MS, undefined, { signal: run.signal });
    } finally {
      leadership?.close();
    }
  }
}

/**
 * Cancels what this ceremony has started there, and nothing of anybody else's. Where the last share of a rotation could
 * have been given, and was not, the record says so from then on.
 * @returns whether it says so. @throws QuorateError as `RotationOperation.cancel`.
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
  if (!(await wasNotGiven(run, leadership, attempt, before))) return false;
  await run.record({ event: 'last-share.void', operation: 'rotation', reason: 'not given' });
  return true;
}

/**
 * Whether an operation that wanted shares until it was cancelled has never had all of them. One whose write has failed
 * waits for shares again, from none on, as if nobody had given any.
 */
async function wasNotGiven(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  attempt: RotationAttempt,
  { progress, required }: KeyOperationStatus,
): Promise<boolean> {
  // In the room all but the last were counted when the last was in hand.
  if (wasLastShareEnteredLocally(attempt)) return required > 1 && progress === required - 1;
  // Otherwise writes fail with the leadership, or whose share was the last was told of it.
  if (!hasSameLeaderSinceLastShare(attempt, leadership)) return false;
  const { signal } = new AbortController(); // also after Ctrl-C
  await leadership.check({ signal });
  const receipts = await loadCustodianReceiptsForRotation(run, attempt.nonce);
  const counted = receipts.every(({ said }) => said.every(({ answer }) => ['counted', 'again'].includes(answer)));
  return counted && progress < required;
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
