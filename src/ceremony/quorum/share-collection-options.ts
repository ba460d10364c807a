import { QuorateError } from '../../core/errors.ts';
import type { SharePromptOptions } from '../shares/share-prompt.ts';
import type { CustodianTask } from '../remote/custodian-task.ts';
import type { QuorumOperationResult, QuorumOperation } from './quorum-operation-types.ts';
import type { ShareSet } from './share-set.ts';

/** How shares are collected, from people in the room or elsewhere. */
export interface ShareCollectionOptions {
  /** What remote custodians are asked for. */
  readonly task: (nonce: string) => CustodianTask;
  readonly unlistedShare?: SharePromptOptions['unlistedShare'];
  /** A wrong set is a result and not a mistake to be put right. */
  readonly refusalIsAnswer?: boolean;
  /** What only the last giver is told, and the server keeps no copy of. */
  readonly awaits?: keyof QuorumOperationResult;
  /** Where something comes of the last share at once. */
  readonly last?: LastShareHooks;
}

/** What is done about the share that may be the last. Any may that remote custodians give after their invitation. */
interface LastShareHooks {
  /** With it in hand, or before the invitation. It may take its time: the operation is looked at again afterwards. */
  prepare?(): Promise<void>;
  /** Right before it can leave, so that a lost reply is known after a crash as well. */
  sending(): Promise<void>;
  /** The operation takes effect with it: nothing but a plain yes is taken for done, and no fault is looked into here. */
  readonly decides?: boolean;
  /** After a plain refusal, which leaves it undecided where this is missing. */
  refused?(): Promise<void>;
}

export type ShareCollectionResult =
  /** `made` is empty where the reply with it was lost. */
  | { readonly kind: 'complete'; readonly made: QuorumOperationResult; readonly givers: readonly string[] }
  | { readonly kind: 'wrong set' }
  /** The share that decides was not answered with a plain yes. */
  | { readonly kind: 'open'; readonly why: string };

/** @throws QuorateError `leader-changed`. */
export function throwKeyOperationNotInProgress({ peer }: QuorumOperation): never {
  throw new QuorateError('leader-changed', `the key operation is no longer in progress on ${peer}`, {
    hint: 'The operation was cancelled, or the server restarted. It starts again from a clean state on every peer.',
  });
}

/** @throws QuorateError `ceremony-interrupted`: people have left. */
export function throwTooFewShares({ name }: ShareSet, missing: string, what: string): never {
  throw new QuorateError('ceremony-interrupted', `${missing} of ${name} must be submitted, but ${what}`, {
    hint: 'Resume the ceremony when enough custodians are present.',
  });
}

/** For whoever gave them; the server does not know which one is wrong. */
export function createWrongSharesError(peers: string): QuorateError {
  return new QuorateError('shares-wrong', `the set of key shares was rejected by ${peers}`, {
    hint: 'A share is mistyped, belongs to another cluster, or predates a key rotation. Submit all shares again.',
  });
}

export function formatShareProgress(given: number, needed: number): string {
  return `${given}/${needed}`;
}
