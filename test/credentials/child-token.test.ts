import { expect, it } from 'vitest';
import { selectLeaseOwnerToken } from '../../src/credentials/child-token.ts';
import type { AutoRenewedToken, JobVaultLogin } from '../../src/credentials/login.ts';

/** Returns the final expiries that are reported to the renewer of a token with this lookup result. */
async function findFinalExpiries(token: object): Promise<readonly number[]> {
  const expiries: number[] = [];
  const request = (_method: string, path: string) => {
    const data = path === 'auth/token/lookup-self' ? token : { 'auth/token/create': ['deny'] };
    return Promise.resolve({ status: 200, body: { data }, errors: [] });
  };
  const login = { session: { request }, renewer: { stop: (expiresAt: number) => expiries.push(expiresAt) } };
  await selectLeaseOwnerToken(
    {
      login: login as unknown as AutoRenewedToken,
      jobLogin: {} as unknown as JobVaultLogin,
      tokenRole: undefined,
      ttlMs: 60_000,
    },
    {},
  );
  return expiries;
}

it('treats a non-renewable token in its last second as expiring now', async () => {
  const startedAt = Date.now();
  const [expiresAt] = await findFinalExpiries({ ttl: 0, expire_time: '2027-01-12T10:04:31Z', renewable: false });
  expect(expiresAt).toBeGreaterThanOrEqual(startedAt);
  expect(expiresAt).toBeLessThanOrEqual(Date.now());
});

it('sets no final expiry for a token that never expires', async () => {
  expect(await findFinalExpiries({ ttl: 0, expire_time: null, renewable: false })).toEqual([]);
});
