import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import {
  type CredentialHeldByProgram,
  type CredentialLifetime,
  NOTHING_TO_REVOKE,
  OrphanedLeaseError,
  type CredentialProvider,
} from '../../src/credentials/credential.ts';
import { CredentialExpiryMonitor } from '../../src/credentials/expiry-monitor.ts';
import {
  type CredentialReplacementPolicy,
  ReplaceableCredential,
} from '../../src/credentials/replace-expiring-credential.ts';
import { TestClock } from '../support/clock.ts';

const TTL_MS = 60_000;

/** A slot with credentials of one minute, and a loop that replaces them as the runner does. */
function createSlot(
  onExpiry: CredentialReplacementPolicy['onExpiry'],
  issue?: (create: (lifetime?: CredentialLifetime) => CredentialHeldByProgram) => Promise<CredentialHeldByProgram>,
) {
  const clock = new TestClock();
  const counts = { requested: 0, revoked: 0 };
  const warnings: string[] = [];
  const create = (
    lifetime: CredentialLifetime = { expiresAt: clock.now() + TTL_MS, ttlMs: TTL_MS },
  ): CredentialHeldByProgram => ({
    kind: 'path',
    name: 'app',
    delivery: 'variables',
    variables: new Map(),
    secrets: [],
    lifetime,
    revoke() {
      counts.revoked += 1;
      return Promise.resolve(NOTHING_TO_REVOKE);
    },
  });
  const provider: CredentialProvider = () => {
    counts.requested += 1;
    return issue?.(create) ?? Promise.resolve(create());
  };
  const policy = { onExpiry, checkIntervalMs: 30_000 };
  const warn = (text: string): void => void warnings.push(text);
  const slot = new ReplaceableCredential(provider, create(), { policy, clock, warn, wake: () => undefined });
  const guard = new CredentialExpiryMonitor(policy, warn);
  let isBusy = false;
  /** @returns the elapsed time at which the guard terminated the program, if it did. */
  const run = async (durationMs: number, stepMs = 500): Promise<number | undefined> => {
    for (let elapsed = 0; elapsed < durationMs; elapsed += stepMs) {
      if (!isBusy && slot.dueAt <= clock.now()) {
        isBusy = true;
        void slot.issueNext(new AbortController().signal).then((next) => {
          if (next !== undefined) slot.replace(next, false);
          isBusy = false;
        });
      }
      await clock.advance(0);
      if (guard.check(slot, clock.now()) !== undefined) return elapsed;
      await clock.advance(stepMs);
    }
    return undefined;
  };
  return { slot, clock, counts, warnings, create, run };
}

const ENDED = 'the credential for app has expired or was revoked; the program continues without a valid credential';

describe('a slot', () => {
  it('revokes each of many credentials once, and keeps a bounded report', async () => {
    const { slot, counts, warnings, run } = createSlot('restart');
    await run(500 * 36_000 + 1, 36_000);
    const { replaced, omitted, revocations } = await slot.end(undefined);
    expect([replaced, counts.revoked, omitted, revocations.length, warnings]).toEqual([500, 501, 400, 101, []]);
  });

  it('reports a lease that a lost reply may have left behind', async () => {
    const { slot, run } = createSlot('restart', () =>
      Promise.reject(new OrphanedLeaseError('credential-reply-lost', 'lost')),
    );
    await run(36_001);
    expect((await slot.end(undefined)).revocations.map(({ state }) => state)).toEqual(['expires', 'proved']);
  });

  it('issues nothing if a late renewal succeeds', async () => {
    const { slot, clock, counts, create, run } = createSlot('restart');
    const lifetime = {
      expiresAt: clock.now() + TTL_MS,
      ttlMs: TTL_MS,
      renew() {
        lifetime.expiresAt = clock.now() + TTL_MS;
        return Promise.resolve();
      },
    };
    slot.replace(create(lifetime), false);
    await run(5 * TTL_MS);
    expect(counts.requested).toBe(0);
  });

  it('keeps its credential, and asks rarely, if no replacement lasts longer', async () => {
    const limit: CredentialLifetime[] = [];
    const { slot, counts, run } = createSlot('restart', (create) => Promise.resolve(create(limit[0])));
    const { credential } = slot;
    limit.push(credential.lifetime);
    await run(TTL_MS);
    expect(slot.credential).toBe(credential);
    expect(counts.requested).toBeLessThan(10);
    expect(counts.revoked).toBe(counts.requested);
  });
});

describe('an expiry', () => {
  it('terminates the program a quarter of the TTL before', async () => {
    expect(await createSlot('term').run(TTL_MS)).toBe(45_000);
  });

  it('is announced before and when it happens, if it is ignored', async () => {
    const { run, warnings } = createSlot('ignore');
    expect(await run(3 * TTL_MS)).toBeUndefined();
    expect(warnings).toEqual([expect.stringContaining('expires in 15s'), ENDED]);
  });

  it('is announced once while replacements fail', async () => {
    const { run, warnings } = createSlot('restart', () => Promise.reject(new QuorateError('sealed', 'sealed')));
    expect(await run(3 * TTL_MS)).toBeUndefined();
    expect(warnings).toEqual([expect.stringContaining('no replacement is available yet: sealed'), ENDED]);
  });

  it('is announced while a replacement hangs', async () => {
    const { run, warnings } = createSlot('restart', () => new Promise(() => undefined));
    await run(TTL_MS + 1_000);
    expect(warnings).toEqual([ENDED]);
  });
});
