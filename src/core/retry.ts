import { setTimeout as delay } from 'node:timers/promises';
import { rethrowUnexpected, QuorateError } from './errors.ts';
import { MAX_TIMER_MS } from './timer.ts';

/** The source of time for retries and renewals. Tests replace it. */
export interface Clock {
  /** Milliseconds since 1970. */
  now(): number;
  /** Resolves after `ms`, or as soon as `signal` is aborted. May resolve early after 24 days. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

export const systemClock: Clock = {
  now: () => Date.now(),
  sleep: (ms, signal) => delay(Math.min(Math.max(0, ms), MAX_TIMER_MS), undefined, { signal }).catch(() => undefined),
};

export interface Backoff {
  readonly firstDelayMs: number;
  readonly maxDelayMs: number;
}

/** Returns the delay after `failures` consecutive failures. It is randomised, so that clients do not retry in step. */
export function computeBackoffMs({ firstDelayMs, maxDelayMs }: Backoff, failures: number): number {
  return Math.ceil(Math.min(maxDelayMs, firstDelayMs * 2 ** (failures - 1)) * (0.5 + Math.random() / 2));
}

export interface RetryOptions<T> extends Backoff {
  /** The last attempt starts when this timeout expires. */
  readonly timeoutMs: number;
  /** Selects the errors that are retried. Default: none. */
  readonly retryError?: (error: QuorateError, elapsedMs: number) => boolean;
  /** Selects the results that are retried. Default: none. */
  readonly retryResult?: (result: T) => boolean;
  /** Called for an error that is about to be retried, unless its message repeats the previous one. */
  readonly onError?: ((error: QuorateError) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly clock?: Clock;
}

/**
 * Repeats `attempt` with exponential backoff. Bugs and cancellations are never retried.
 * @returns the last attempt's result. @throws the last attempt's error; QuorateError `cancelled`.
 */
export async function retry<T>(attempt: (remainingMs: number) => Promise<T>, options: RetryOptions<T>): Promise<T> {
  const { timeoutMs, retryError, retryResult, onError, signal, clock = systemClock } = options;
  const started = clock.now();
  const remaining = (): number => started + timeoutMs - clock.now();
  let reported = '';
  for (let failures = 1; ; failures += 1) {
    try {
      const result = await attempt(remaining());
      if (remaining() <= 0 || retryResult?.(result) !== true) return result;
    } catch (error) {
      rethrowUnexpected(error);
      if (retryError?.(error, clock.now() - started) !== true || remaining() <= 0) throw error;
      if (error.message !== reported) onError?.(error);
      reported = error.message;
    }
    await clock.sleep(Math.min(remaining(), computeBackoffMs(options, failures)), signal);
    if (signal?.aborted === true) throw new QuorateError('cancelled', 'cancelled while waiting for the server');
  }
}

export interface PollOptions {
  readonly timeoutMs: number;
  readonly intervalMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Calls `check` at a fixed interval until `isDone` accepts its result or the timeout is over.
 * @returns the last result, which the caller must test. @throws the error of `check`; `AbortError` if `signal` is aborted.
 */
export async function pollUntil<T>(
  check: () => Promise<T>,
  isDone: (result: T) => boolean,
  { timeoutMs, intervalMs, signal }: PollOptions,
): Promise<T> {
  const deadline = Date.now() + timeoutMs;
  for (;;) {
    const result = await check();
    if (isDone(result) || Date.now() >= deadline) return result;
    await delay(intervalMs, undefined, { signal });
  }
}
