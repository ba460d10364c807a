import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import { TokenOrLeaseRenewer } from '../../src/credentials/token-and-lease-renewer.ts';
import type { RenewalResult } from '../../src/vault/auth/token-lifecycle.ts';
import { TestClock } from '../support/clock.ts';

const MINUTE = 60_000;

function start(answer: (elapsedMs: number) => RenewalResult | QuorateError) {
  const clock = new TestClock();
  const started = clock.now();
  const [times, warnings]: [number[], string[]] = [[], []];
  const renewer = new TokenOrLeaseRenewer({
    subject: 'the lease',
    expiresAt: started + MINUTE,
    renew() {
      times.push(clock.now() - started);
      const result = answer(clock.now() - started);
      return result instanceof QuorateError ? Promise.reject(result) : Promise.resolve(result);
    },
    warn: (text) => warnings.push(text),
    clock,
  });
  return { clock, renewer, times, warnings, expiry: () => renewer.expiresAt - started };
}

const FULL = { ttlMs: MINUTE, isFinal: false };

describe('a renewer', () => {
  it('renews at half of the TTL until it is stopped', async () => {
    const { clock, renewer, times } = start(() => FULL);
    await clock.advance(100_000);
    renewer.stop();
    await clock.advance(10 * MINUTE);
    expect([times, renewer.renewals, renewer.isCapped]).toEqual([[30_000, 60_000, 90_000], 3, false]);
  });

  it('retries through an outage, with one warning', async () => {
    const { clock, renewer, times, warnings, expiry } = start((at) =>
      at < 55_000 ? new QuorateError('sealed', 'sealed') : FULL,
    );
    await clock.advance(MINUTE);
    renewer.stop();
    expect(warnings).toEqual(['the lease could not be renewed: sealed']);
    expect(expiry()).toBeGreaterThanOrEqual(115_000);
    expect(times.length).toBeLessThan(30);
  });

  it('stops at a final answer', async () => {
    const { clock, renewer, times, expiry } = start(() => ({ ttlMs: 40_000, isFinal: true }));
    await clock.advance(10 * MINUTE);
    expect([times, expiry(), renewer.isCapped]).toEqual([[30_000], 70_000, true]);
  });

  it('recognises a maximum TTL by an expiry that no longer moves', async () => {
    const { clock, renewer } = start((at) => ({ ttlMs: Math.min(MINUTE, 90_000 - at), isFinal: false }));
    await clock.advance(45_000);
    expect(renewer.isCapped).toBe(false);
    await clock.advance(20_000);
    renewer.stop();
    expect(renewer.isCapped).toBe(true);
  });
});
