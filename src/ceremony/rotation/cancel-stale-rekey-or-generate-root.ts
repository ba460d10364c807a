import { setTimeout as sleep } from 'node:timers/promises';
import { type ErrorCode, QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { RecordLine } from '../../record/events.ts';
import { fetchRekeyOrGenerateRootStatus } from '../../ceremony-protocol/operations/rekey-and-generate-root-responses.ts';
import {
  formatCancelCommand,
  cancelKeyOperation,
} from '../../ceremony-protocol/operations/rekey-and-generate-root-client.ts';
import { wasKeyOperationStartedByCeremony } from '../quorum/start-rekey-or-generate-root.ts';
import {
  type PendingKeyOperationSearchResult,
  OPERATION_STATUS_TIMEOUT_MS,
  findPendingOperations,
  type PendingKeyOperation,
  withPeerSessionForRotation,
} from './find-pending-rekey-or-generate-root.ts';

const MAX_CHECK_ATTEMPTS = 4;
const RETRY_DELAY_MS = 1000;

interface CancelOptions {
  /** Nonces of the operations to keep. */
  readonly keep?: ReadonlySet<string>;
  /** Continues if a peer cannot be checked, instead of stopping the ceremony. */
  readonly tolerate?: boolean;
  /** Cancels only this ceremony's operations, and never prompts. */
  readonly ownOnly?: boolean;
}

/**
 * Cancels the key operations in progress on all peers: this ceremony's directly, others after confirmation.
 * @returns the peers that could not be checked, with `tolerate`.
 * @throws QuorateError `ceremony-locked` if an operation remains; `not-ready` if a peer cannot be checked.
 */
export async function cancelStaleKeyOperations(
  run: CeremonyContext,
  options: CancelOptions = {},
): Promise<readonly string[]> {
  const { underWay, unknown } = await findPendingOperationsWithRetry(run);
  for (const operation of underWay) {
    if (options.keep?.has(operation.nonce) === true) continue;
    if (options.ownOnly === true && !wasKeyOperationStartedByCeremony(run.events, operation.nonce, operation.progress))
      continue;
    await cancelOne(run, operation);
  }
  if (unknown.length === 0) return [];
  const reasons = unknown.map(({ peer, why: reason }) => `${peer}: ${reason}`).join('; ');
  if (options.tolerate !== true) {
    throw new QuorateError('not-ready', `cannot check every peer for key operations in progress: ${reasons}`, {
      hint: 'An unchecked peer may have a pending key operation that resumes later. Fix the peer, then resume the ceremony. If no shares unseal the peer, remove it from Raft, wipe its data and let it join again.',
    });
  }
  await run.record({
    event: 'exception',
    expected: 'every peer can be checked for key operations in progress',
    happened: reasons.slice(0, 390),
    decision: 'the ceremony continued; the peers are checked again later',
    by: 'quorate',
  });
  return unknown.map(({ peer }) => peer);
}

/** Errors that a peer returns briefly during an election, or just after an unseal, when it redirects logins. */
const TRANSIENT_ERROR_CODES: ReadonlySet<ErrorCode> = new Set([
  'server-error',
  'not-ready',
  'denied',
  'server-redirect',
]);

async function findPendingOperationsWithRetry(run: CeremonyContext): Promise<PendingKeyOperationSearchResult> {
  for (let attempts = 1; ; attempts += 1) {
    const result = await findPendingOperations(run);
    const hasTransientError = result.unknown.some(({ code }) => TRANSIENT_ERROR_CODES.has(code));
    if (!hasTransientError || attempts === MAX_CHECK_ATTEMPTS) return result;
    await sleep(RETRY_DELAY_MS, undefined, { signal: run.signal });
  }
}

async function cancelOne(run: CeremonyContext, operation: PendingKeyOperation): Promise<void> {
  const isOwnOperation = wasKeyOperationStartedByCeremony(run.events, operation.nonce, operation.progress);
  if (!isOwnOperation && !(await confirmCancelOperation(run, operation))) {
    throw new QuorateError(
      'ceremony-locked',
      `${operation.peer.name} has ${operation.what} in progress that this ceremony did not start`,
      {
        hint: `Find out who started it. To cancel it: ${formatCancelCommand(operation.peer, operation.path, operation.nonce)}`,
      },
    );
  }
  await cancel(run, operation, isOwnOperation ? 'own' : 'agreed');
}

/** Asks the administrator to confirm that an operation is abandoned and may be cancelled. */
export function confirmCancelOperation(
  { people }: Pick<CeremonyContext, 'people'>,
  { peer, what, nonce, progress }: Omit<PendingKeyOperation, 'path'>,
): Promise<boolean> {
  const question = `${peer.name} has ${what} in progress (nonce ${nonce}, progress ${progress}) that this ceremony did not start. Cancel it only if it is abandoned.`;
  return people.acceptException(question, 'cancel');
}

/** The record's wording for each reason to cancel an operation. */
const CANCEL_REASONS = {
  own: { whose: 'started by this ceremony', decision: 'cancelled', by: 'quorate' },
  agreed: { whose: 'started outside this ceremony', decision: 'cancelled after confirmation', by: 'administrator' },
  left: { whose: 'left by a ceremony whose process was killed', decision: 'cancelled', by: 'quorate' },
} as const;

/** Cancels only the given operation, verifies that it is gone, and records the cancellation. */
async function cancel(
  run: CeremonyContext,
  { peer, what, path, nonce }: PendingKeyOperation,
  reason: keyof typeof CANCEL_REASONS,
): Promise<void> {
  const cancelled = await withPeerSessionForRotation(run, peer, async (session) => {
    if ((await cancelKeyOperation(session, path, nonce, OPERATION_STATUS_TIMEOUT_MS)) !== undefined) return true;
    if ((await fetchRekeyOrGenerateRootStatus(session, path, OPERATION_STATUS_TIMEOUT_MS)) === undefined) return false;
    throw new QuorateError('ceremony-locked', `another client has just started a key operation on ${peer.name}`, {
      hint: 'That operation was not cancelled. Find out who started it, and run the ceremony again when it has finished.',
    });
  });
  if (!cancelled) return;
  await run.record({
    event: 'exception',
    expected: `no key operation in progress on ${peer.name}`,
    happened: `${what} with nonce ${nonce}, ${CANCEL_REASONS[reason].whose}`,
    decision: CANCEL_REASONS[reason].decision,
    by: CANCEL_REASONS[reason].by,
  });
}

/** Cancels, without prompting, the operations that another ceremony's record shows it started. */
export async function cancelRecordedKeyOperations(run: CeremonyContext, events: readonly RecordLine[]): Promise<void> {
  const { underWay } = await findPendingOperations(run);
  for (const operation of underWay)
    if (wasKeyOperationStartedByCeremony(events, operation.nonce, operation.progress))
      await cancel(run, operation, 'left');
}

/**
 * Offers to cancel each pending key operation before a ceremony begins, including those that earlier ceremonies left in
 * the memory of a former leader.
 * @returns whether all were cancelled.
 * @throws QuorateError `ceremony-locked` if a new one was started meanwhile.
 */
export async function offerToCancelKeyOperations(run: CeremonyContext): Promise<boolean> {
  const { underWay } = await findPendingOperations(run);
  for (const operation of underWay) {
    if (!(await confirmCancelOperation(run, operation))) return false;
    await cancel(run, operation, 'agreed');
  }
  return true;
}
