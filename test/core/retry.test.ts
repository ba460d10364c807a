import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import { computeBackoffMs, retry } from '../../src/core/retry.ts';
import { TestClock } from '../support/clock.ts';
import { codeOf } from '../support/errors.ts';

const BACKOFF = { firstDelayMs: 100, maxDelayMs: 1_000 };

describe('computeBackoffMs', () => {
  it.each([
    [1, 100],
    [3, 400],
    [2_000, 1_000],
  ])('after %i failures is random, between half of %i and all of it', (failures, longest) => {
    const delays = Array.from({ length: 100 }, () => computeBackoffMs(BACKOFF, failures));
    expect(new Set(delays).size).toBeGreaterThan(1);
    expect(Math.min(...delays)).toBeGreaterThanOrEqual(longest / 2);
    expect(Math.max(...delays)).toBeLessThanOrEqual(longest);
  });
});

describe('retry', () => {
  it('makes its last attempt when the time is over, and reports a repeated error once', async () => {
    const clock = new TestClock();
    const [remaining, reported]: [number[], string[]] = [[], []];
    const failing = (remainingMs: number): Promise<never> => {
      remaining.push(remainingMs);
      return Promise.reject(new QuorateError('sealed', 'sealed'));
    };
    const onError = ({ code }: QuorateError): void => void reported.push(code);
    const code = codeOf(retry(failing, { ...BACKOFF, timeoutMs: 5_000, retryError: () => true, onError, clock }));
    await clock.advance(10_000);
    expect(await code).toBe('sealed');
    expect([remaining[0], remaining.at(-1), reported]).toEqual([5_000, 0, ['sealed']]);
  });

  it('returns the first result that is not to be retried', async () => {
    const clock = new TestClock();
    const statuses = [503, 502, 200, 500];
    const next = (): Promise<number> => Promise.resolve(statuses.shift() ?? 0);
    const result = retry(next, { ...BACKOFF, timeoutMs: 5_000, retryResult: (status) => status > 500, clock });
    await clock.advance(1_000);
    expect(await result).toBe(200);
  });

  it.each(['bug', 'cancelled', 'denied'] as const)('does not retry %s', async (code) => {
    const failing = (): Promise<never> => Promise.reject(new QuorateError(code, code));
    const retryError = (error: QuorateError): boolean => error.code !== 'denied';
    expect(await codeOf(retry(failing, { ...BACKOFF, timeoutMs: 5_000, retryError, clock: new TestClock() }))).toBe(
      code,
    );
  });

  it('is cancelled while it waits', async () => {
    const cancelling = new AbortController();
    const options = {
      ...BACKOFF,
      timeoutMs: 5_000,
      retryResult: () => true,
      signal: cancelling.signal,
      clock: new TestClock(),
    };
    const code = codeOf(retry(() => Promise.resolve(0), options));
    cancelling.abort();
    expect(await code).toBe('cancelled');
  });
});
