import { isQuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { ActiveNodeSession } from '../../ceremony-protocol/cluster/active-node.ts';
import { collectShares } from '../quorum/collect-shares.ts';
import type { ShareCollectionResult, ShareCollectionOptions } from '../quorum/share-collection-options.ts';
import { RekeyOrGenerateRootClient } from '../../ceremony-protocol/operations/rekey-and-generate-root-client.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import type { KeyOperationPurpose } from '../quorum/start-rekey-or-generate-root.ts';
import { getCurrentRotationAttempt, recordFinalRotationRequest } from './attempt-state.ts';
import type { RotationOperation, KeyRotationKind } from '../../ceremony-protocol/operations/rotation-api.ts';

/** A rotation that this ceremony started, either as a real rotation or as a drill. */
export interface StartedRotation {
  readonly use: Exclude<KeyOperationPurpose, 'root-token'>;
  readonly purpose: KeyRotationKind;
  readonly leadership: ActiveNodeSession;
  readonly operation: RotationOperation;
  readonly nonce: string;
}

/** Collects the current shares until the rotation reaches its threshold. */
export async function collectCurrentShares(
  run: CeremonyContext,
  { use, purpose, leadership, nonce }: StartedRotation,
  set: ShareSet,
  options: Omit<ShareCollectionOptions, 'task'> = {},
): Promise<ShareCollectionResult> {
  const vanishes = options.last?.decides === true;
  const operation = await RekeyOrGenerateRootClient.on(leadership.session, purpose, { nonce, leadership, vanishes });
  return collectShares(run, operation, set, { ...options, task: () => ({ give: 'rotation', nonce, purpose, use }) });
}

/** Errors that do not come from a server, so that checking again cannot help. */
const NON_SERVER_ERROR_CODES = new Set<string>([
  'cancelled',
  'bug',
  'ceremony-interrupted',
  'deadline-passed',
  'roster-invalid',
  'record-invalid',
]);

/**
 * Collects new shares for the leader's pending verification, until they commit the rotation.
 * @param prepare called before the share that may commit it, unless such a share was already sent.
 * @returns `complete` only if the server definitely accepted the last share.
 * @throws QuorateError `leader-changed` (only before the last share is sent), `ceremony-interrupted`, and the errors of
 * `prepare`.
 */
export async function collectNewShares(
  run: CeremonyContext,
  purpose: KeyRotationKind,
  leadership: ActiveNodeSession,
  set: ShareSet,
  prepare: () => Promise<void> = () => Promise.resolve(),
): Promise<ShareCollectionResult> {
  const isSent = (): boolean => getCurrentRotationAttempt(run.events)?.lastCallSent === true;
  const operation = await RekeyOrGenerateRootClient.on(leadership.session, purpose, { verifies: true, leadership });
  try {
    return await collectShares(run, operation, set, {
      task: (nonce) => ({ give: 'verification', nonce, purpose }),
      last: {
        decides: true,
        prepare: () => (isSent() ? Promise.resolve() : prepare()),
        sending: () => (isSent() ? Promise.resolve() : recordFinalRotationRequest(run, leadership)),
      },
    });
  } catch (error) {
    // A remote custodian may have submitted the last share meanwhile.
    if (run.remote === undefined || !isSent() || !isQuorateError(error) || NON_SERVER_ERROR_CODES.has(error.code))
      throw error;
    return { kind: 'open', why: error.message };
  }
}
