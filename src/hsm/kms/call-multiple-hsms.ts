import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { type HsmTokenClient, OverdueResponseError } from './hsm-token-client.ts';
import type { SealHealthMonitor } from './seal-health.ts';

export interface HsmTokenCallSuccess<T> {
  readonly token: HsmTokenClient;
  readonly value: T;
}

interface TokenFailure {
  readonly token: HsmTokenClient;
  readonly why: string;
  readonly code: string;
}

/** An HSM token's response, or its failure. */
export type HsmTokenCallResult<T> = HsmTokenCallSuccess<T> | TokenFailure;

/** The first and longest delay between probes of an unavailable HSM token, in milliseconds. It doubles each time. */
const [FIRST_PROBE_DELAY_MS, MAX_PROBE_DELAY_MS] = [1_000, 60_000];

interface TokenOutage {
  readonly failed: TokenFailure;
  /** The timer of the next probe, set once an operation has skipped the HSM token. */
  timer?: NodeJS.Timeout;
  probeDelayMs: number;
}

/**
 * The HSM tokens of a seal. Operations skip an unavailable token if they can succeed without it, and it is probed
 * periodically until it is back.
 */
export class HsmTokenGroup {
  readonly #tokens: readonly HsmTokenClient[];
  readonly #health: SealHealthMonitor;
  readonly #outages = new Map<HsmTokenClient, TokenOutage>();
  #closed = false;

  constructor(tokens: readonly HsmTokenClient[], health: SealHealthMonitor) {
    this.#tokens = tokens;
    this.#health = health;
  }

  askAll<T>(call: (token: HsmTokenClient, index: number) => Promise<T>): Promise<HsmTokenCallResult<T>[]> {
    return Promise.all(this.#tokens.map((token, index) => this.#callToken(token, () => call(token, index))));
  }

  /** Calls the available HSM tokens, and the others only if fewer than `needed` succeed. */
  async ask<T>(
    call: (token: HsmTokenClient, index: number) => Promise<T>,
    needed: number,
  ): Promise<HsmTokenCallResult<T>[]> {
    const available = this.#tokens.filter((token) => !this.#outages.has(token));
    if (available.length === this.#tokens.length || available.length < needed) return this.askAll(call);
    const firstResults = new Map<HsmTokenClient, HsmTokenCallResult<T>>();
    await Promise.all(
      this.#tokens.map(async (token, index) => {
        if (available.includes(token)) firstResults.set(token, await this.#callToken(token, () => call(token, index)));
      }),
    );
    const isEnough = [...firstResults.values()].filter((result) => 'value' in result).length >= needed;
    return Promise.all(
      this.#tokens.map((token, index) => {
        const outage = this.#outages.get(token);
        if (isEnough && outage !== undefined) this.#scheduleProbe(token, outage);
        const result = firstResults.get(token) ?? (isEnough ? outage?.failed : undefined);
        return result === undefined ? this.#callToken(token, () => call(token, index)) : Promise.resolve(result);
      }),
    );
  }

  /**
   * Returns the successful results.
   * @throws QuorateError `not-ready` if there are fewer than `needed`.
   */
  enough<T>(results: readonly HsmTokenCallResult<T>[], needed: number, operation: string): HsmTokenCallSuccess<T>[] {
    const successes = results.filter((result) => 'value' in result);
    if (successes.length >= needed) return successes;
    const total = this.#tokens.length;
    const summary =
      describeTokenRequirement(operation, needed, total) + (total === 1 ? '' : `, ${successes.length} responded`);
    throw new QuorateError('not-ready', `${summary} (${describeHsmTokenFailures(results)})`);
  }

  close(): void {
    this.#closed = true;
    for (const { timer } of this.#outages.values()) clearTimeout(timer);
    for (const token of this.#tokens) token.close();
  }

  async #callToken<T>(token: HsmTokenClient, call: () => Promise<T>): Promise<HsmTokenCallResult<T>> {
    try {
      const value = await call();
      this.#markAvailable(token);
      return { token, value };
    } catch (error) {
      const { code, message } = isQuorateError(error) ? error : { code: 'bug', message: 'an unexpected error' };
      const failed = { token, code, why: message };
      if (code === 'hsm-decryption-failed') {
        this.#markAvailable(token);
        this.#health.refused(token.name, message);
      } else {
        this.#outages.set(token, { probeDelayMs: FIRST_PROBE_DELAY_MS, ...this.#outages.get(token), failed });
        this.#health.failed(token.name, message, error instanceof OverdueResponseError ? 'overdue' : message);
      }
      return failed;
    }
  }

  #markAvailable(token: HsmTokenClient): void {
    clearTimeout(this.#outages.get(token)?.timer);
    this.#outages.delete(token);
    this.#health.answered(token.name);
  }

  #scheduleProbe(token: HsmTokenClient, outage: TokenOutage): void {
    outage.timer ??= setTimeout(() => {
      void this.#callToken(token, () => token.ask('prove', {})).then(() => {
        const ongoing = this.#outages.get(token);
        if (ongoing === undefined || this.#closed) return;
        delete ongoing.timer;
        ongoing.probeDelayMs = Math.min(ongoing.probeDelayMs * 2, MAX_PROBE_DELAY_MS);
        this.#scheduleProbe(token, ongoing);
      });
    }, outage.probeDelayMs).unref();
  }
}

/**
 * Formats the start of the error for too few HSM tokens. The plugin protocol carries only an error's text, so the
 * rehearsal calls this function to find the error in the server's log.
 */
export function describeTokenRequirement(operation: string, needed: number, total: number): string {
  return total === 1 ? `${operation} needs the token` : `${operation} needs ${needed} of ${total} tokens`;
}

/** Lists the failures as `hsm-a/seal: reason; hsm-b/seal: reason`. */
export function describeHsmTokenFailures(results: readonly HsmTokenCallResult<unknown>[]): string {
  return results.flatMap((result) => ('why' in result ? [`${result.token.name}: ${result.why}`] : [])).join('; ');
}
