import { readFile, stat } from 'node:fs/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import { AuditLogParser } from '../../../src/vault/audit/parser.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { getListKeys, getResponseData } from '../../../src/vault/responses/parse.ts';
import { getRequestKind } from '../../../src/watch/baseline/spikes.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { at } from '../../support/http.ts';
import { sharedKv } from '../../support/kv.ts';
import { describeOn } from '../../support/only-on.ts';
import { quorate } from '../../support/quorate.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';
import { sessionAt } from '../../support/session.ts';

const NAMES = ['a', 'a b&c=%+', 'a-b', 'a/b', 'a/c', 'a/d', 'a0', 'Z', 'ü'];

describe(`lists on ${SERVER}`, () => {
  const shared = sharedKv();
  /** `required_parameters` applies to reads too, so the folders have rules that only allow listing. */
  const limitedToken = (limit: number, listRule = ''): Promise<string> => {
    const rule = (path: string, capabilities: string, more = ''): string =>
      `path "${path}" {\ncapabilities = [${capabilities}]\npagination_limit = ${limit}\n${more}\n}\n`;
    const folders = ['secret/metadata/', 'secret/metadata/a/'].map((path) => rule(path, '"list"', listRule));
    return shared().tokenFor([rule('*', '"read", "list", "sudo"'), ...folders].join(''));
  };
  const limitedSession = async (limit: number): Promise<PeerSession> =>
    sessionAt(shared().live, await limitedToken(limit));
  /** Asks as root and without the product. */
  const readList = async (path: string): Promise<unknown> =>
    at((await shared().admin('GET', `${path}?list=true`)).body, 'data');
  const readKeys = async (path: string): Promise<unknown> => at(await readList(path), 'keys');

  beforeAll(async () => {
    const { admin } = shared();
    await admin('POST', 'sys/mounts/plain', { type: 'kv' });
    await admin('POST', 'sys/auth/approle', { type: 'approle' });
    await admin('POST', 'auth/approle/role/ci', { token_ttl: '1m' });
    for (const name of NAMES) {
      const path = name.split('/').map(encodeURIComponent).join('/');
      await admin('POST', `secret/data/${path}`, { data: { key: 'value' } });
      await admin('POST', `plain/${path}`, { key: 'value' });
      await admin('POST', 'auth/approle/role/ci/secret-id', {});
    }
  });

  it.each(['secret/metadata', 'plain/', 'auth/token/accessors', 'sys/policies/acl', 'auth/approle/role/ci/secret-id'])(
    'has each key of %s once',
    async (path) => {
      expect(await sessionAt(shared().live).list(path)).toEqual(await readKeys(path));
    },
  );

  it.each(['secret/metadata/none/', 'plain/none/', 'auth/token/roles'])(
    'has status 404 if %s is empty',
    async (path) => {
      expect(await sessionAt(shared().live).request('LIST', path)).toMatchObject({ status: 404, errors: [] });
    },
  );

  it('costs one more request on OpenBao, and none on Vault', async () => {
    const { live, folder, env } = shared();
    const proxy = await startCuttingProxy(live.cluster);
    await quorate(['secrets', 'due', 'secret/a/'], { cwd: folder, env: { ...env(), BAO_ADDR: proxy.address } });
    const lists = proxy.requests.filter((request) => /metadata\/a\/(?:\?|$)/.test(request));
    expect(lists).toHaveLength(FLAVOUR === 'openbao' ? 2 : 1);
  });

  describeOn('openbao')('with pagination_limit', () => {
    it.each([
      [1, ''],
      [2, 'required_parameters = ["limit"]'],
      [3, 'allowed_parameters = { "other" = [] }'],
    ])('lets secrets due examine every secret: %i %s', async (limit, more) => {
      const { folder, env } = shared();
      const options = { cwd: folder, env: env(await limitedToken(limit, more)) };
      const { stdout, stderr } = await quorate(['secrets', 'due', 'secret', '--format', 'json'], options);
      expect(JSON.parse(stdout), stderr).toMatchObject({ examined: NAMES.length, unread: [] });
    });

    it.each(['secret/metadata', 'plain/', 'auth/token/accessors', 'sys/policies/acl'])(
      'reads all of %s',
      async (path) => {
        const session = await limitedSession(2);
        expect(getListKeys(await session.request('LIST', path))).toEqual(await readKeys(path));
      },
    );

    it('logs no page as a refusal, a login or a read of a secret, which quorate watch would count', async () => {
      const file = shared().live.cluster.peers[0]?.auditFile ?? '';
      const session = await limitedSession(1);
      const { size } = await stat(file);
      await session.list('secret/metadata/a/');
      const responses = new AuditLogParser()
        .push((await readFile(file)).subarray(size))
        .map(({ entry }) => entry)
        .filter(({ type }) => type === 'response');
      expect(responses.map(getRequestKind)).toEqual([undefined, undefined, undefined, undefined]);
    });

    it('merges key_info', async () => {
      const reply = await (await limitedSession(2)).request('LIST', 'secret/detailed-metadata/a/');
      expect(Object.keys(getResponseData(reply)['key_info'] ?? {})).toEqual(['b', 'c', 'd']);
      expect(getResponseData(reply)).toEqual(await readList('secret/detailed-metadata/a/'));
    });

    it('reads certificates whose serial numbers start with the same byte', async () => {
      const { admin } = shared();
      await admin('POST', 'sys/mounts/pki', { type: 'pki' });
      await admin('POST', 'pki/root/generate/internal', { common_name: 'root', key_type: 'ec', ttl: '2h' });
      await admin('POST', 'pki/roles/any', { allow_any_name: true, key_type: 'ec', ttl: '1h' });
      const firstBytes: string[] = [];
      while (new Set(firstBytes).size === firstBytes.length) {
        const { body } = await admin('POST', 'pki/issue/any', { common_name: 'leaf' });
        firstBytes.push(String(at(body, 'data', 'serial_number')).slice(0, 2));
      }
      expect(await (await limitedSession(1)).list('pki/certs')).toEqual(await readKeys('pki/certs'));
    });

    it('reads all secret IDs, or fails until the limit is raised', async () => {
      const path = 'auth/approle/role/ci/secret-id';
      const cut = await limitedSession(2);
      expect(await codeOf(() => cut.list(path))).toBe('denied');
      await expect(cut.list(path)).rejects.toMatchObject({
        code: 'denied',
        message: expect.stringContaining('page to 2 entries') as string,
      });
      expect(await (await limitedSession(NAMES.length + 1)).list(path)).toEqual(await readKeys(path));
    });
  });
});
