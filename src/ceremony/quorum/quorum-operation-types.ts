import type { ErrorCode } from '../../core/errors.ts';
import type { Share } from '../shares/share.ts';

/**
 * One operation that takes shares until it has enough: an unseal, a rotation, the verification of its new shares, the
 * generation of a root token. Whoever collects shares or gives one knows no more of it than this.
 */
export interface QuorumOperation {
  /** The peer that holds it. */
  readonly peer: string;
  /** The call that takes a share, as records have it: `PUT sys/rotate/root/update`. */
  readonly request: string;
  /** Whether the server knows a share again. Where it does not, one that is given twice counts twice. */
  readonly knowsShares: boolean;
  /** Whether nothing is left of it once it has all shares, so that it looks as if it had never been started. */
  readonly vanishes: boolean;
  /**
   * What decides, whatever an answer said.
   * @throws QuorateError `leader-changed` where the peer does not lead any more, or was elected anew.
   */
  status(signal?: AbortSignal): Promise<ShareSubmissionProgress>;
  /**
   * Gives one share, once. It is never cut short by a signal, because it could have been counted.
   * @throws QuorateError `denied`: then nothing was counted.
   */
  give(share: Share, nonce: string): Promise<ShareSubmissionResponse>;
  /** Drops the shares given so far, and with them the operation where it is nothing but these. */
  cancel(nonce: string): Promise<void>;
}

export interface ShareSubmissionProgress {
  /**
   * `complete`: it had all its shares. `opening`: it seems so, and is not done yet. `gone`: it was cancelled, or lost
   * with a restart, or has vanished at its end.
   */
  readonly state: 'collecting' | 'opening' | 'complete' | 'gone';
  readonly nonce: string;
  readonly progress: number;
  readonly required: number;
}

/** What a server says to a share. */
export type ShareSubmissionResponse =
  | {
      readonly kind: 'counted';
      readonly progress: number;
      /** Where the operation begins with its first share, or somebody has begun it anew. */
      readonly nonce?: string;
    }
  /** It had that share already. */
  | { readonly kind: 'again' }
  /** A plain yes to the last share, with what nobody else is told. */
  | { readonly kind: 'complete'; readonly made: QuorumOperationResult }
  /**
   * It has all its shares, and joins the other peers first. Without a plain answer a wrong set looks the same; `why` is
   * what the server said instead.
   */
  | { readonly kind: 'opening'; readonly isSure: boolean; readonly why?: string }
  /** All shares were given before this one. */
  | { readonly kind: 'ended' }
  /** The set is wrong; the server does not know which share is, and counts from zero. */
  | { readonly kind: 'wrong set' }
  /** There is no such operation, or another one. */
  | { readonly kind: 'gone' }
  /** It may have been counted, or taken effect, or not: only the server's state tells. */
  | { readonly kind: 'unclear'; readonly code: ErrorCode; readonly why: string };

/** What came of an operation, in the reply to its last share. */
export interface QuorumOperationResult {
  readonly issued?: IssuedShares | undefined;
  /** A root token, worth nothing without its one-time pad. */
  readonly encoded?: string | undefined;
}

/** New shares: OpenPGP messages in base64, one for each key in the order of the request. */
interface IssuedShares {
  readonly shares: readonly string[];
  /** Lower-case hexadecimal, in the same order; empty where no keys were given. */
  readonly fingerprints: readonly string[];
  readonly verificationNonce: string;
}
