import { setTimeout as sleep } from 'node:timers/promises';
import { isNoResponseError, isQuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';

/** Short enough to detect an outage of a few tenths of a second. */
export const RESTART_POLL_INTERVAL_MS = 100;
export const RESTART_STATUS_TIMEOUT_MS = 2000;
/** A running server may close one idle connection. A stopped server also refuses the next one. */
const FAILED_CONNECTIONS_PER_OUTAGE = 2;

/**
 * `sealed` and `version` are reported by the server. `outage` is weaker, because a network failure looks the same, but
 * the status endpoints have no process ID or start time (OpenBao 2.7.2, Vault 2.0.1).
 */
export type RestartEvidence = 'sealed' | 'version' | 'outage';

/** Polls a peer in the background for evidence of a restart. A timeout is no evidence: a busy server answers late. */
export class RestartDetector {
  evidence: RestartEvidence | undefined;
  /** False if the latest request got no response. */
  isResponding = true;
  #isStopped = false;
  #failedConnections = 0;
  #hadOutage = false;
  #latest: SealStatus | undefined;
  readonly #versionBefore: string;
  readonly #wasSealed: boolean;
  readonly #polling: Promise<void>;

  /**
   * @param before the peer's status before the restart, if it reported one.
   * @param wasSealed true if the old process may report that it is sealed.
   */
  constructor(peer: Peer, before: SealStatus | undefined, wasSealed: boolean) {
    this.#latest = before;
    this.#versionBefore = before?.version ?? '';
    this.#wasSealed = wasSealed;
    this.#polling = this.#poll(peer);
  }

  async end(): Promise<void> {
    this.#isStopped = true;
    await this.#polling;
  }

  async #poll(peer: Peer): Promise<void> {
    while (!this.#isStopped && this.evidence === undefined) {
      await this.#observe(peer);
      this.evidence = this.#evaluate();
      // A first failed connection is confirmed at once, before the new process listens.
      if (this.#failedConnections !== 1) await sleep(RESTART_POLL_INTERVAL_MS);
    }
  }

  async #observe(peer: Peer): Promise<void> {
    try {
      // No retry: it would hide a short outage.
      this.#latest = await peer.sealStatus({ timeout: RESTART_STATUS_TIMEOUT_MS, repeatable: false });
      this.isResponding = true;
      this.#failedConnections = 0;
    } catch (error) {
      this.isResponding = !isNoResponseError(error);
      this.#failedConnections = isQuorateError(error, 'server-unreachable') ? this.#failedConnections + 1 : 0;
      if (this.#failedConnections >= FAILED_CONNECTIONS_PER_OUTAGE) this.#hadOutage = true;
    }
  }

  #evaluate(): RestartEvidence | undefined {
    const { sealed = false, recoverySeal = false, version = '' } = this.#latest ?? {};
    if (sealed && !this.#wasSealed) return 'sealed';
    if (version !== '' && this.#versionBefore !== '' && version !== this.#versionBefore) return 'version';
    // A server with unseal key shares always starts sealed, so its outage alone does not count.
    return this.#hadOutage && (recoverySeal || this.#wasSealed) ? 'outage' : undefined;
  }
}
