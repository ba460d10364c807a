import { QuorateError } from '../../core/errors.ts';
import type { SharePromptOptions, SubmittedShare } from '../shares/share-prompt.ts';
import type { CustodianTask } from '../../ceremony-protocol/messages/custodian-task.ts';
import type {
  QuorumOperationResult,
  QuorumOperation,
} from '../../ceremony-protocol/operations/share-submission-types.ts';
import type { ShareSet } from './share-set.ts';

/** Options for collecting shares from local or remote custodians. */
export interface ShareCollectionOptions {
  /** Builds the task for remote custodians. */
  readonly task: (nonce: string) => CustodianTask;
  readonly unlistedShare?: SharePromptOptions['unlistedShare'];
  /** Returns a rejected set as the result, instead of prompting for the shares again. */
  readonly refusalIsAnswer?: boolean;
  /** The part of the result that only the last custodian receives, and of which the server keeps no copy. */
  readonly awaits?: keyof QuorumOperationResult;
  /** Called with each local share that the server counted, before the share is wiped. */
  readonly onAccepted?: ((submitted: SubmittedShare) => void) | undefined;
  /** Hooks for an operation whose last share has an immediate effect. */
  readonly last?: LastShareHooks;
}

/**
 * Hooks around a share that may be the last. With remote custodians, any share after the invitation may be the last.
 */
interface LastShareHooks {
  /** Called once the share is entered, or before the invitation. May be slow: the status is read again afterwards. */
  prepare?(): Promise<void>;
  /** Called just before the share can be sent, so that a lost response is detectable even after a crash. */
  sending(): Promise<void>;
  /** The last share commits the operation: only a definite success counts, and failures are left to the caller. */
  readonly decides?: boolean;
  /** Called after a definite rejection. Without this hook, a rejection leaves the outcome undecided. */
  refused?(): Promise<void>;
}

export type ShareCollectionResult =
  /** `made` is empty if the response with the result was lost. */
  | { readonly kind: 'complete'; readonly made: QuorumOperationResult; readonly givers: readonly string[] }
  | { readonly kind: 'wrong set' }
  /** The committing share received no definite success response. */
  | { readonly kind: 'open'; readonly why: string };

/** @throws QuorateError `leader-changed`. */
export function throwKeyOperationNotInProgress({ peer }: QuorumOperation): never {
  throw new QuorateError('leader-changed', `the key operation is no longer in progress on ${peer}`, {
    hint: 'The operation was cancelled, or the server restarted. It starts again from a clean state on every peer.',
  });
}

/** @throws QuorateError `ceremony-interrupted`: the custodians stopped submitting shares. */
export function throwTooFewShares({ name }: ShareSet, missing: string, reason: string): never {
  throw new QuorateError('ceremony-interrupted', `${missing} of ${name} must be submitted, but ${reason}`, {
    hint: 'Resume the ceremony when enough custodians are present.',
  });
}

/** Returns the error for a rejected set of shares. The server cannot identify which share is wrong. */
export function createWrongSharesError(peers: string): QuorateError {
  return new QuorateError('shares-wrong', `the set of key shares was rejected by ${peers}`, {
    hint: 'A share is mistyped, belongs to another cluster, or predates a key rotation. Submit all shares again.',
  });
}

export function formatShareProgress(submitted: number, needed: number): string {
  return `${submitted}/${needed}`;
}
