import { rethrowUnlessQuorateError } from '../core/errors.ts';
import type { PeerStatus } from '../ceremony-protocol/cluster/peer-status.ts';
import type { WatchBackgroundTask } from './follow/follow.ts';
import { apiCall } from '../vault/api/node-vault-commands.ts';
import { createRekeyAuditEntry } from '../vault/audit/server-log.ts';
import { isVersionOlderThan } from '../vault/cluster/server-product.ts';

const REQUEST_TIMEOUT_MS = 5000;
/** Each denial adds an audit log entry, so retries are rare. They continue because a SIGHUP can open the endpoint. */
const ASK_AFTER_REFUSAL_MS = 300_000;

/**
 * Polls Vault for rekeys that need no token, which appear in no audit log. That is all rekeys before 2.0, and later
 * those with `enable_unauthenticated_access`. A rekey that starts and ends between two polls is only in the server log.
 */
export class RekeyPoller {
  readonly #signal: AbortSignal;
  readonly #onUnpollable: (peer: string) => void;
  #leader: PeerStatus | undefined;
  #lastNonce = '';
  #refusal: { readonly peer: string; readonly at: number } | undefined;

  /** @param onUnpollable called once for a Vault 1 that cannot be polled, as behind a proxy that blocks the path. */
  constructor(signal: AbortSignal, onUnpollable: (peer: string) => void) {
    this.#signal = signal;
    this.#onUnpollable = onUnpollable;
  }

  /** Selects the peer to poll: the active node, if it runs Vault. */
  meet(statuses: readonly PeerStatus[]): void {
    this.#leader = statuses.find(({ state, seal }) => state === 'active' && seal?.flavour === 'vault');
  }

  readonly beside: WatchBackgroundTask = async (watcher, now) => {
    if (this.#leader === undefined || this.#signal.aborted) return;
    // Only the active node's setting matters.
    if (this.#refusal?.peer === this.#leader.peer.name && now - this.#refusal.at < ASK_AFTER_REFUSAL_MS) return;
    const nonce = await this.#fetchNonce(this.#leader, now);
    if (nonce === undefined || nonce === this.#lastNonce) return;
    this.#lastNonce = nonce;
    // Treat the rekey as an audit entry, so that its ceremony's record can explain it in the same way.
    watcher.see({ entry: createRekeyAuditEntry(nonce, new Date(now)), at: now }, { log: this.#leader.peer.name });
  };

  /** Returns the nonce of the rekey in progress, if any. */
  async #fetchNonce({ peer, seal }: PeerStatus, now: number): Promise<string | undefined> {
    const call = apiCall(seal?.recoverySeal === true ? 'readRecoveryRekeyStatus' : 'readRekeyStatus');
    const session = peer.session();
    try {
      const options = { timeout: REQUEST_TIMEOUT_MS, signal: this.#signal, impatient: true };
      const reply = await session.request(...call, undefined, options);
      if (reply.status === 403) {
        // A refusal by Vault 2 itself means that rekeys need a token, and are in the audit log.
        const isAudited = reply.errors.includes('permission denied') && !isVersionOlderThan(seal?.version ?? '', '2.0');
        if (!isAudited && this.#refusal === undefined) this.#onUnpollable(peer.name);
        this.#refusal = { peer: peer.name, at: now };
      }
      const { started, nonce } = (reply.status === 200 ? reply.body : {}) as Readonly<Record<string, unknown>>;
      return started === true && typeof nonce === 'string' ? nonce : undefined;
    } catch (error) {
      // The peer is sealed or unreachable. Other rules report that.
      rethrowUnlessQuorateError(error);
      return undefined;
    } finally {
      session.close();
    }
  }
}
