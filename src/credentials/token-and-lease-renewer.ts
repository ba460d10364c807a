import { rethrowUnlessQuorateError } from '../core/errors.ts';
import { computeBackoffMs, type Clock, systemClock } from '../core/retry.ts';
import type { VaultRequestOptions } from '../vault/cluster/peer.ts';
import type { RenewalResult } from '../vault/auth/token-lifecycle.ts';

interface RenewerOptions {
  /** For messages, such as `the lease of database/app-read`. */
  readonly subject: string;
  /** Milliseconds since 1970; Infinity if it is not known yet. */
  readonly expiresAt: number;
  /** Default: half of the remaining time. Infinity: never. */
  readonly firstDelayMs?: number;
  readonly renew: (options: VaultRequestOptions) => Promise<RenewalResult>;
  readonly warn: (text: string) => void;
  readonly clock?: Clock;
}

const BACKOFF = { firstDelayMs: 500, maxDelayMs: 10_000 };
const MIN_INTERVAL_MS = 250;
const REQUEST_TIMEOUT_MS = 10_000;
/** The server counts in whole seconds, so a smaller extension is rounding. */
const MIN_EXTENSION_MS = 1_500;

/**
 * Renews a token or a lease at half of its TTL. Failures are reported and retried until the server's response is final.
 */
export class TokenOrLeaseRenewer {
  /** Milliseconds since 1970. */
  expiresAt: number;
  /** Whether renewals no longer extend the expiry. */
  isCapped: boolean;
  renewals = 0;

  readonly #options: RenewerOptions;
  readonly #clock: Clock;
  readonly #stopController = new AbortController();
  #dueAt: number;
  #failures = 0;
  #lastReportedError = '';
  #pending: Promise<void> | undefined;

  constructor(options: RenewerOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    this.expiresAt = options.expiresAt;
    this.#dueAt = this.#clock.now() + (options.firstDelayMs ?? this.#halfOfRemaining());
    this.isCapped = this.#dueAt === Infinity;
    void this.#run();
  }

  /** Renews now, or joins a renewal in progress. Throws only on a bug. */
  renew(): Promise<void> {
    if (!this.#isActive()) return Promise.resolve();
    return (this.#pending ??= this.#attempt().finally(() => (this.#pending = undefined)));
  }

  /** Stops renewing. @param expiresAt the final expiry, if the caller knows it. */
  stop(expiresAt?: number): void {
    this.#stopController.abort();
    if (expiresAt === undefined) return;
    this.expiresAt = expiresAt;
    this.isCapped = true;
  }

  #isActive(): boolean {
    return this.#dueAt !== Infinity && !this.#stopController.signal.aborted;
  }

  #halfOfRemaining(): number {
    return Math.max(MIN_INTERVAL_MS, (this.expiresAt - this.#clock.now()) / 2);
  }

  async #run(): Promise<void> {
    while (this.#isActive()) {
      const delayMs = this.#dueAt - this.#clock.now();
      // Sleep in short steps: timers pause while the machine is suspended, but leases still expire.
      await (delayMs > 0
        ? this.#clock.sleep(Math.min(delayMs, BACKOFF.maxDelayMs), this.#stopController.signal)
        : this.renew());
    }
  }

  async #attempt(): Promise<void> {
    const { subject, renew, warn } = this.#options;
    const sentAt = this.#clock.now();
    try {
      const { ttlMs, isFinal } = await renew({ timeout: REQUEST_TIMEOUT_MS, signal: this.#stopController.signal });
      if (!this.#isActive()) return;
      const wasDue = sentAt >= this.#dueAt;
      this.isCapped ||=
        isFinal || (wasDue && this.expiresAt !== Infinity && sentAt + ttlMs < this.expiresAt + MIN_EXTENSION_MS);
      this.expiresAt = sentAt + ttlMs;
      this.#dueAt = isFinal ? Infinity : this.#clock.now() + this.#halfOfRemaining();
      if (ttlMs > 0) this.renewals += 1;
      [this.#failures, this.#lastReportedError] = [0, ''];
    } catch (error) {
      rethrowUnlessQuorateError(error);
      if (!this.#isActive()) return;
      if (error.message !== this.#lastReportedError) warn(`${subject} could not be renewed: ${error.message}`);
      this.#lastReportedError = error.message;
      this.#failures += 1;
      const remainingMs = this.expiresAt - this.#clock.now();
      // Several attempts must fit into the remaining time.
      const limitMs = remainingMs > 0 ? Math.max(MIN_INTERVAL_MS, remainingMs / 8) : Infinity;
      this.#dueAt = this.#clock.now() + Math.min(computeBackoffMs(BACKOFF, this.#failures), limitMs);
    }
  }
}
