import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { type ApiKey, filterExpiringApiKeys, listReplacedApiKeysToRevoke } from '../../src/access/secret-ids.ts';
import { isApiKeyUnusedInAuditLogs, type ApiKeyUsage, readApiKeyUsage } from '../../src/access/api-key-last-use.ts';

const DAY = 86_400_000;
const key = (accessor: string, more: Partial<ApiKey> = {}): ApiKey => ({
  ...{ accessor, holder: 'x', id: accessor, created: 0, expires: undefined, ttl: 0, networks: [] },
  ...{ replaces: undefined, overlapEnds: undefined, used: undefined, ...more },
});

describe('keys', () => {
  it('expire soon by their time, and never without one', () => {
    const keys = [key('never'), key('soon', { expires: 3 * DAY }), key('late', { expires: 30 * DAY })];
    expect(filterExpiringApiKeys(keys, 7, 0).map(({ accessor }) => accessor)).toEqual(['soon']);
    expect(filterExpiringApiKeys(keys, 2, 0)).toEqual([]);
  });

  it('have to go once their overlap is over, and not before', () => {
    const keys = [key('old'), key('new', { replaces: 'old', overlapEnds: DAY })];
    expect(listReplacedApiKeysToRevoke(keys, DAY - 1)).toEqual([]);
    expect(listReplacedApiKeysToRevoke(keys, DAY).map(({ accessor }) => accessor)).toEqual(['old']);
  });
});

describe('the last use of a key', () => {
  const login = (time: string, from: string, more: object = {}): string =>
    JSON.stringify({
      time,
      type: 'response',
      auth: { metadata: { key: 'a1' } },
      request: { operation: 'update', path: 'auth/approle/login', remote_address: from },
      ...more,
    });
  const read = (...logs: readonly (readonly string[])[]): Promise<ApiKeyUsage> =>
    readApiKeyUsage(logs.map((lines) => ({ name: 'log', stream: Readable.from([Buffer.from(lines.join('\n'))]) })));
  const first = login('2026-12-01T00:00:00Z', '10.0.0.1');

  it('is its latest successful login in any log', async () => {
    const refused = login('2026-12-03T00:00:00Z', '10.0.0.3', { error: 'permission denied' });
    const { lastUses } = await read([login('2026-12-02T00:00:00Z', '10.0.0.2')], [first, refused]);
    expect(lastUses).toEqual(new Map([['a1', { at: Date.parse('2026-12-02T00:00:00Z'), from: '10.0.0.2' }]]));
  });

  it('is known to be absent only if the logs were understood and would show the key', async () => {
    expect(isApiKeyUnusedInAuditLogs(key('b2'), await read([first]))).toBe(true);
    expect(isApiKeyUnusedInAuditLogs(key('b2', { id: undefined }), await read([first]))).toBe(false);
    const request = { id: '2', operation: 'update', path: 'auth/approle/login', mount_type: 'approle' };
    const unanswered = login('2026-12-02T00:00:00Z', '', { type: 'request', request });
    for (const logs of [[], [[]], [[first, first.slice(0, 90)]], [[first], ['garbage']], [[first, unanswered]]]) {
      expect(isApiKeyUnusedInAuditLogs(key('b2'), await read(...logs))).toBe(false);
    }
  });
});
