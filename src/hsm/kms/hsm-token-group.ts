import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { HsmTokenClient } from './hsm-token-client.ts';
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
  pause: number;
}

/**
 * The HSM tokens of a seal. Operations skip an unavailable token if they can succeed without it, and it is probed
 * periodically until it is back.
 */
export class HsmTokenGroup {
  readonly #tokens: readonly HsmTokenClient[];
  readonly #watch: SealHealthMonitor;
  readonly #away = new Map<HsmTokenClient, TokenOutage>();
  #closed = false;

  constructor(tokens: readonly HsmTokenClient[], watch: SealHealthMonitor) {
    this.#tokens = tokens;
    this.#watch = watch;
  }

  askAll<T>(ask: (token: HsmTokenClient, index: number) => Promise<T>): Promise<HsmTokenCallResult<T>[]> {
    return Promise.all(this.#tokens.map((token, index) => this.#ask(token, () => ask(token, index))));
  }

  /** Calls the available HSM tokens, and the others only if fewer than `needed` succeed. */
  async ask<T>(
    ask: (token: HsmTokenClient, index: number) => Promise<T>,
    needed: number,
  ): Promise<HsmTokenCallResult<T>[]> {
    const there = this.#tokens.filter((token) => !this.#away.has(token));
    if (there.length === this.#tokens.length || there.length < needed) return this.askAll(ask);
    const first = new Map<HsmTokenClient, HsmTokenCallResult<T>>();
    await Promise.all(
      this.#tokens.map(async (token, index) => {
        if (there.includes(token)) first.set(token, await this.#ask(token, () => ask(token, index)));
      }),
    );
    const isEnough = [...first.values()].filter((answer) => 'value' in answer).length >= needed;
    return Promise.all(
      this.#tokens.map((token, index) => {
        const absence = this.#away.get(token);
        if (isEnough && absence !== undefined) this.#lookFor(token, absence);
        const answer = first.get(token) ?? (isEnough ? absence?.failed : undefined);
        return answer === undefined ? this.#ask(token, () => ask(token, index)) : Promise.resolve(answer);
      }),
    );
  }

  /**
   * Returns the successful results.
   * @throws QuorateError `not-ready` if there are fewer than `needed`.
   */
  enough<T>(answers: readonly HsmTokenCallResult<T>[], needed: number, what: string): HsmTokenCallSuccess<T>[] {
    const good = answers.filter((answer) => 'value' in answer);
    if (good.length >= needed) return good;
    const all = this.#tokens.length;
    const lead =
      all === 1 ? `${what} needs the token` : `${what} needs ${needed} of ${all} tokens, ${good.length} responded`;
    throw new QuorateError('not-ready', `${lead} (${describeHsmTokenFailures(answers)})`);
  }

  close(): void {
    this.#closed = true;
    for (const { timer } of this.#away.values()) clearTimeout(timer);
    for (const token of this.#tokens) token.close();
  }

  async #ask<T>(token: HsmTokenClient, ask: () => Promise<T>): Promise<HsmTokenCallResult<T>> {
    try {
      const value = await ask();
      this.#isThere(token);
      return { token, value };
    } catch (error) {
      const { code, message } = isQuorateError(error) ? error : { code: 'bug', message: 'an unexpected error' };
      const failed = { token, code, why: message };
      if (code === 'hsm-decryption-failed') {
        this.#isThere(token);
        this.#watch.refused(token.name, message);
      } else {
        this.#away.set(token, { pause: FIRST_PROBE_DELAY_MS, ...this.#away.get(token), failed });
        this.#watch.failed(token.name, message);
      }
      return failed;
    }
  }

  #isThere(token: HsmTokenClient): void {
    clearTimeout(this.#away.get(token)?.timer);
    this.#away.delete(token);
    this.#watch.answered(token.name);
  }

  #lookFor(token: HsmTokenClient, absence: TokenOutage): void {
    absence.timer ??= setTimeout(() => {
      void this.#ask(token, () => token.ask('prove', {})).then(() => {
        const still = this.#away.get(token);
        if (still === undefined || this.#closed) return;
        delete still.timer;
        still.pause = Math.min(still.pause * 2, MAX_PROBE_DELAY_MS);
        this.#lookFor(token, still);
      });
    }, absence.pause).unref();
  }
}

/** Lists the failures as `hsm-a/seal: reason; hsm-b/seal: reason`. */
export function describeHsmTokenFailures(answers: readonly HsmTokenCallResult<unknown>[]): string {
  return answers.flatMap((answer) => ('why' in answer ? [`${answer.token.name}: ${answer.why}`] : [])).join('; ');
}
