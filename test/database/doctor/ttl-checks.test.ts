import { describe, expect, it } from 'vitest';
import {
  checkLeaseBacklog,
  checkTokenLifetimes,
  checkRoleTtls,
  measureOwnTokenLifetime,
} from '../../../src/database/doctor/ttl-checks.ts';
import type { VaultSession } from '../../../src/database/vault-session.ts';
import { type Finding, toFindingJson } from '../../../src/core/diagnostic-finding.ts';

const lease = (ttl: number) => ({
  ...{ id: 'database/creds/a/b', issued: '2027-01-12T10:04:31Z', renewed: undefined, ttl, renewable: true },
  ...{ role: 'a', stuck: ttl < 0 },
});
const codes = (findings: readonly Finding[]): string[] =>
  findings.map(toFindingJson).map(({ level, code }) => `${level} ${code}`);

describe("a role's times", () => {
  it.each([
    [900, 3600, 1200, ['ok ttl']],
    [900, 3600, undefined, ['ok ttl']],
    [3600, 7200, 1200, ['warning ttl']],
    [900, 3600, 7200, ['fault max-ttl']],
    [0, 3600, 1200, ['warning ttl']],
    [0, 300, 1200, ['warning ttl', 'fault max-ttl']],
    [300, 0, 1200, ['warning ttl']],
    [0, 0, undefined, ['warning ttl']],
  ] as const)('of %d s, at most %d s, for a job of %s s', (defaultTtlSeconds, maxTtlSeconds, job, wanted) => {
    expect(codes(checkRoleTtls({ defaultTtlSeconds, maxTtlSeconds }, job))).toEqual(wanted);
  });

  it.each([
    [0, 0, 'sets no TTLs'],
    [0, 300, 'sets no default TTL'],
    [300, 0, 'sets no maximum TTL'],
  ])('of %d s, at most %d s: the role %s', (defaultTtlSeconds, maxTtlSeconds, text) => {
    expect(checkRoleTtls({ defaultTtlSeconds, maxTtlSeconds }, undefined).map(toFindingJson)[0]?.text).toContain(text);
  });
});

describe('leases', () => {
  it('are stuck when they are overdue', () => {
    expect(codes(checkLeaseBacklog([lease(-3), lease(20)]))).toEqual(['fault lease']);
    expect(codes(checkLeaseBacklog([lease(20)]))).toEqual(['ok lease']);
    expect(codes(checkLeaseBacklog([]))).toEqual(['ok lease']);
  });

  it('end faster than they can be revoked when too many end in one minute', () => {
    const many = Array.from({ length: 600 }, (_, index) => lease(1000 + (index % 50)));
    expect(codes(checkLeaseBacklog(many))).toEqual(['warning revocation-rate']);
    const spread = Array.from({ length: 600 }, (_, index) => lease(index * 2));
    expect(codes(checkLeaseBacklog(spread))).toEqual(['ok lease']);
  });
});

const times = { defaultTtlSeconds: 900, maxTtlSeconds: 28_800 };
const loginCodes = (...args: Parameters<typeof checkTokenLifetimes>): string[] =>
  checkTokenLifetimes(...args)
    .map(toFindingJson)
    .map(({ level, about }) => `${level} ${about}`);
const own = (seconds: number) => ({ name: undefined, seconds });

it('tells which logins end before a job does', () => {
  const ci = { name: 'ci', seconds: 25 };
  expect(loginCodes([own(Infinity), ci, { name: 'night', seconds: 21_600 }], times, 21_600)).toEqual([
    'fault login-ttl "ci"',
  ]);
  expect(loginCodes([own(24), ci], times, 21_600)).toEqual(['fault login-ttl "ci"']);
  expect(loginCodes([own(60)], times, 21_600)).toEqual(['fault login-ttl']);
  expect(loginCodes([own(60)], times, undefined)).toEqual(['warning login-ttl']);
  expect(loginCodes([own(60)], times, 61)).toEqual(['ok login-ttl']);
  expect(loginCodes([undefined], times, 61)).toEqual(['warning login-ttl']);
});

it.each([
  [null, Infinity],
  ['2027-01-12T10:04:31Z', 0],
])('a token with a TTL of 0 and the expiry time %s lasts %d s', async (expiry, seconds) => {
  const data = { ttl: 0, expire_time: expiry, renewable: false };
  const session = { request: () => Promise.resolve({ status: 200, body: { data }, errors: [] }) };
  expect(await measureOwnTokenLifetime(session as unknown as VaultSession, 60, {})).toEqual(own(seconds));
});
