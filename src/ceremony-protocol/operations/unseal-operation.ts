import { rethrowUnexpected } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';
import { AutoUnsealError } from '../../vault/responses/auto-unseal-error.ts';
import type { ShareSubmissionResponse, QuorumOperation, ShareSubmissionProgress } from './share-submission-types.ts';
import { type Share, encodeShareAsHex } from '../shares/share.ts';

/** The fields of a seal status that matter for an unseal. */
export type UnsealProgress = Pick<SealStatus, 'initialised' | 'sealed' | 'shares' | 'threshold' | 'progress' | 'nonce'>;

/** The progress of a peer that has not responded yet. */
export const UNKNOWN_UNSEAL_PROGRESS: UnsealProgress = {
  initialised: false,
  sealed: true,
  shares: 0,
  threshold: 0,
  progress: 0,
  nonce: '',
};

export interface UnsealRequestOptions {
  readonly migrate?: boolean | undefined;
  /** Aborts requests. This is safe, because a peer recognises a share that it already has. */
  readonly signal?: AbortSignal | undefined;
}

/** The unseal of one peer. Each peer runs a separate operation, which starts with its first share. */
export class PeerUnsealOperation implements QuorumOperation {
  readonly peer: string;
  readonly request: string;
  readonly knowsShares = true;
  readonly vanishes = false;
  /** The peer's latest status. */
  seal: UnsealProgress;
  readonly #peer: Peer;
  readonly #options: UnsealRequestOptions;
  #receivedLastShare = false;

  constructor(peer: Peer, seal: UnsealProgress, options: UnsealRequestOptions = {}) {
    this.peer = peer.name;
    this.request = `POST ${peer.unsealPath}`;
    this.seal = seal;
    this.#peer = peer;
    this.#options = options;
  }

  async status(): Promise<ShareSubmissionProgress> {
    const { signal } = this.#options;
    this.seal = await this.#peer.sealStatus({ signal });
    return this.standing;
  }

  /** The progress according to the peer's latest status. */
  get standing(): ShareSubmissionProgress {
    const { sealed, nonce, progress, threshold } = this.seal;
    const state = !sealed ? 'complete' : this.#receivedLastShare && progress === 0 ? 'opening' : 'collecting';
    return { state, nonce, progress, required: threshold };
  }

  async give(share: Share): Promise<ShareSubmissionResponse> {
    const before = this.seal;
    const isLastShare = before.progress + 1 >= before.threshold;
    // With a threshold of 1, the progress is 0 before the last share too.
    this.#receivedLastShare = isLastShare && before.progress > 0;
    const { migrate, signal } = this.#options;
    const text = encodeShareAsHex(share);
    try {
      this.seal = await this.#peer.unseal(text, {
        signal,
        ...(migrate === true ? { migrate } : {}),
      });
    } catch (error) {
      rethrowUnexpected(error);
      // This error resets the progress to 0, which would be mistaken for wrong shares.
      if (error instanceof AutoUnsealError) throw error;
      if (error.code !== 'shares-wrong') {
        // The hint may explain why the peer cannot unseal although the shares are correct.
        const hint = error.code === 'server-error' && error.hint !== undefined ? `. ${error.hint}` : '';
        return { kind: 'unclear', code: error.code, why: `${error.message}${hint}` };
      }
      this.#receivedLastShare = false;
      this.seal = { ...before, progress: 0, nonce: '' };
      return { kind: 'wrong set' };
    } finally {
      text.wipe();
    }
    const { sealed, progress, nonce } = this.seal;
    if (!sealed) return { kind: 'complete', made: {} };
    // A joining Raft follower responds as if it had been reset (OpenBao 2.7.2, Vault 1.14.0), and unseals seconds
    // later.
    if (isLastShare && progress === 0) return { kind: 'opening', isSure: true };
    // The server counts identical shares once.
    if (nonce === before.nonce && progress === before.progress) return { kind: 'again' };
    return { kind: 'counted', progress, nonce };
  }

  async cancel(): Promise<void> {
    const { signal } = this.#options;
    this.seal = await this.#peer.resetUnseal({ signal });
    this.#receivedLastShare = false;
  }
}
