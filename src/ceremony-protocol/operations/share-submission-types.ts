import type { ErrorCode } from '../../core/errors.ts';
import type { Share } from '../shares/share.ts';

/**
 * An operation that accepts shares until it reaches a threshold: an unseal, a rotation, the verification of new shares
 * or a root token generation. Share collection and submission depend only on this interface.
 */
export interface QuorumOperation {
  /** The peer that runs the operation. */
  readonly peer: string;
  /** The request that submits a share, as it is recorded: `PUT sys/rotate/root/update`. */
  readonly request: string;
  /** Whether the server detects a duplicate share. If not, a share submitted twice counts twice. */
  readonly knowsShares: boolean;
  /** Whether the operation leaves no trace on completion, as if it had never been started. */
  readonly vanishes: boolean;
  /**
   * Returns the server's state, which takes precedence over any response to a share.
   * @throws QuorateError `leader-changed` if the peer lost leadership, even if it was re-elected.
   */
  status(signal?: AbortSignal): Promise<ShareSubmissionProgress>;
  /**
   * Submits one share, without retrying. Takes no abort signal, because an aborted request could still be counted.
   * @throws QuorateError `denied`, in which case the share was not counted.
   */
  give(share: Share, nonce: string): Promise<ShareSubmissionResponse>;
  /** Discards the shares submitted so far. This ends the operation if it has no other state. */
  cancel(nonce: string): Promise<void>;
}

export interface ShareSubmissionProgress {
  /**
   * `complete`: all shares were received. `opening`: all seem to have been received, but the operation has not
   * finished. `gone`: it was cancelled, lost in a restart, or left no trace on completion.
   */
  readonly state: 'collecting' | 'opening' | 'complete' | 'gone';
  readonly nonce: string;
  readonly progress: number;
  readonly required: number;
}

/** A server's response to a share. */
export type ShareSubmissionResponse =
  | {
      readonly kind: 'counted';
      readonly progress: number;
      /** Set if this share started the operation, or another client restarted it. */
      readonly nonce?: string;
    }
  /** The server already had this share. */
  | { readonly kind: 'again' }
  /** The last share was accepted. `made` is the result, which only this response contains. */
  | { readonly kind: 'complete'; readonly made: QuorumOperationResult }
  /**
   * The peer has all shares, and must first join the other peers. Without a definite response, a wrong set looks the
   * same; `why` is then the server's error.
   */
  | { readonly kind: 'opening'; readonly isSure: boolean; readonly why?: string }
  /** The threshold was reached before this share. */
  | { readonly kind: 'ended' }
  /** The set is invalid. The server cannot identify the wrong share, and resets its progress. */
  | { readonly kind: 'wrong set' }
  /** The operation is no longer in progress, or has a different nonce. */
  | { readonly kind: 'gone' }
  /** Only the server's state can show whether the share was counted or took effect. */
  | { readonly kind: 'unclear'; readonly code: ErrorCode; readonly why: string };

/** The result of an operation, from the response to its last share. */
export interface QuorumOperationResult {
  readonly issued?: IssuedShares | undefined;
  /** An encoded root token, unusable without its OTP. */
  readonly encoded?: string | undefined;
}

/** New shares: OpenPGP messages in base64, one for each key in the order of the request. */
interface IssuedShares {
  readonly shares: readonly string[];
  /** PGP key fingerprints in lower-case hex, in the same order. Empty if the request had no keys. */
  readonly fingerprints: readonly string[];
  readonly verificationNonce: string;
}
