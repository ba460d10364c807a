import { isQuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { ActiveNodeSession } from '../cluster/active-node.ts';
import { collectShares } from '../quorum/collect-shares.ts';
import type { ShareCollectionResult, ShareCollectionOptions } from '../quorum/share-collection-options.ts';
import { ServerKeyOperation } from '../quorum/key-operation-client.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import type { KeyOperationPurpose } from '../quorum/started-key-operations.ts';
import { getCurrentRotationAttempt, recordRotationAboutToComplete } from './attempt-state.ts';
import type { RotationOperation, KeyRotationKind } from './rotation-api.ts';

/** A rotation that this ceremony has started, for whatever use. */
export interface StartedRotation {
  readonly use: Exclude<KeyOperationPurpose, 'root-token'>;
  readonly purpose: KeyRotationKind;
  readonly leadership: ActiveNodeSession;
  readonly operation: RotationOperation;
  readonly nonce: string;
}

/** Collects today's shares until they complete the rotation. */
export async function collectCurrentShares(
  run: CeremonyContext,
  { use, purpose, leadership, nonce }: StartedRotation,
  set: ShareSet,
  options: Omit<ShareCollectionOptions, 'task'> = {},
): Promise<ShareCollectionResult> {
  const vanishes = options.last?.decides === true;
  const operation = await ServerKeyOperation.on(leadership.session, purpose, { nonce, leadership, vanishes });
  return collectShares(run, operation, set, { ...options, task: () => ({ give: 'rotation', nonce, purpose, use }) });
}

/** What no server has said: looking again would not help. */
const NON_SERVER_ERROR_CODES = new Set<string>([
  'cancelled',
  'bug',
  'ceremony-interrupted',
  'deadline-passed',
  'roster-invalid',
  'record-invalid',
]);

/**
 * Collects new shares for the verification that the leader holds, until they make the rotation take effect.
 * @param prepare called before the share that may do so, unless one was given before.
 * @returns `complete` for a plain yes to the last share, and for nothing else.
 * @throws QuorateError `leader-changed` (only while the last share was not sent), `ceremony-interrupted`, and what
 *   `prepare` throws.
 */
export async function collectNewShares(
  run: CeremonyContext,
  purpose: KeyRotationKind,
  leadership: ActiveNodeSession,
  set: ShareSet,
  prepare: () => Promise<void> = () => Promise.resolve(),
): Promise<ShareCollectionResult> {
  const isSent = (): boolean => getCurrentRotationAttempt(run.events)?.lastCallSent === true;
  const operation = await ServerKeyOperation.on(leadership.session, purpose, { verifies: true, leadership });
  try {
    return await collectShares(run, operation, set, {
      task: (nonce) => ({ give: 'verification', nonce, purpose }),
      last: {
        decides: true,
        prepare: () => (isSent() ? Promise.resolve() : prepare()),
        sending: () => (isSent() ? Promise.resolve() : recordRotationAboutToComplete(run, leadership)),
      },
    });
  } catch (error) {
    // Remote custodians may have given the last share meanwhile.
    if (run.remote === undefined || !isSent() || !isQuorateError(error) || NON_SERVER_ERROR_CODES.has(error.code))
      throw error;
    return { kind: 'open', why: error.message };
  }
}
