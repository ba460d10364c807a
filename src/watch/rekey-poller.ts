import { rethrowUnlessQuorateError } from '../core/errors.ts';
import type { PeerStatus } from '../ceremony/cluster/peer-status.ts';
import type { WatchBackgroundTask } from './follow/follow.ts';
import { apiCall } from '../vault/api/commands.ts';
import { createRekeyAuditEntry } from '../vault/audit/server-log.ts';
import { isVersionOlderThan } from '../vault/cluster/server-product.ts';

const REQUEST_TIMEOUT_MS = 5000;
/** Each refusal is an entry in the audit log. A SIGHUP can open the endpoint, so the question is repeated. */
const ASK_AFTER_REFUSAL_MS = 300_000;

/**
 * Polls Vault for a rekey that needs no token, which it writes into no audit log: all do before 2.0, and later with
 * `enable_unauthenticated_access`. A rekey that began and ended between two polls is only in the server's own log.
 */
export class RekeyPoller {
  readonly #signal: AbortSignal;
  readonly #sayUnseen: (peer: string) => void;
  #leader: PeerStatus | undefined;
  #last = '';
  #refusal: { readonly peer: string; readonly at: number } | undefined;

  /** @param sayUnseen called once for a Vault 1 that cannot be polled, as behind a proxy that blocks the path. */
  constructor(signal: AbortSignal, sayUnseen: (peer: string) => void) {
    this.#signal = signal;
    this.#sayUnseen = sayUnseen;
  }

  /** Learns whom to ask. */
  meet(surveys: readonly PeerStatus[]): void {
    this.#leader = surveys.find(({ state, seal }) => state === 'active' && seal?.flavour === 'vault');
  }

  readonly beside: WatchBackgroundTask = async (watcher, now) => {
    if (this.#leader === undefined || this.#signal.aborted) return;
    // The setting counts on the active node only.
    if (this.#refusal?.peer === this.#leader.peer.name && now - this.#refusal.at < ASK_AFTER_REFUSAL_MS) return;
    const nonce = await this.#nonceAt(this.#leader, now);
    if (nonce === undefined || nonce === this.#last) return;
    this.#last = nonce;
    // As if it were in the audit log: the record of its ceremony explains it there, too.
    watcher.see({ entry: createRekeyAuditEntry(nonce, new Date(now)), at: now }, { log: this.#leader.peer.name });
  };

  /** Of the rotation that is under way. */
  async #nonceAt({ peer, seal }: PeerStatus, now: number): Promise<string | undefined> {
    const call = apiCall(seal?.recoverySeal === true ? 'readRecoveryRekeyStatus' : 'readRekeyStatus');
    const session = peer.session();
    try {
      const options = { timeout: REQUEST_TIMEOUT_MS, signal: this.#signal, impatient: true };
      const reply = await session.request(...call, undefined, options);
      if (reply.status === 403) {
        // A refusal by Vault 2 itself means that rekeys need a token, and are in the audit log.
        const isAudited = reply.errors.includes('permission denied') && !isVersionOlderThan(seal?.version ?? '', '2.0');
        if (!isAudited && this.#refusal === undefined) this.#sayUnseen(peer.name);
        this.#refusal = { peer: peer.name, at: now };
      }
      const { started, nonce } = (reply.status === 200 ? reply.body : {}) as Readonly<Record<string, unknown>>;
      return started === true && typeof nonce === 'string' ? nonce : undefined;
    } catch (error) {
      // Sealed or away: others tell of that.
      rethrowUnlessQuorateError(error);
      return undefined;
    } finally {
      session.close();
    }
  }
}
