import { expect, it } from 'vitest';
import { renewOwnToken } from '../../../src/vault/auth/token-lifecycle.ts';
import type { VaultResponse } from '../../../src/vault/cluster/peer.ts';

it.each([
  [{ ttl: 0, expire_time: '2027-01-01T00:00:00Z' }, 0],
  [{ ttl: 30, expire_time: '2027-01-01T00:00:30Z' }, 30_000],
  [{ ttl: 0, expire_time: null }, Infinity],
])('a non-renewable token with %j has %d ms left', async (data, ttlMs) => {
  const request = (method: string): Promise<VaultResponse> =>
    Promise.resolve(
      method === 'GET'
        ? { status: 200, errors: [], body: { data } }
        : { status: 400, errors: ['lease is not renewable'], body: null },
    );
  expect(await renewOwnToken({ request })).toEqual({ ttlMs, isFinal: true });
});
