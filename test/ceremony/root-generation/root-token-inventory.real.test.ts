// Servers: openbao, vault, vault-1.21
import { describe, expect, it } from 'vitest';
import { listRootTokens } from '../../../src/ceremony/root-generation/root-token-inventory.ts';
import { countRootTokens } from '../../../src/ceremony/kinds/init/verify-break-glass-access.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { peersOf } from '../../support/ceremony.ts';
import { callPeer, sharedCluster } from '../../support/cluster.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { at } from '../../support/http.ts';
import { SERVER } from '../../support/server.ts';

describe(`root tokens on ${SERVER}`, () => {
  describe('of a live server', () => {
    const live = sharedCluster({ peers: 1 });

    function session(proxy?: { readonly address: string }): PeerSession {
      const [peer] = peersOf(live().cluster, proxy);
      if (peer === undefined) throw new Error('no peer');
      return peer.session(Secret.fromText(live().rootToken));
    }

    async function write(path: string, body: unknown): Promise<unknown> {
      const reply = await callPeer(live().cluster, 0, 'POST', path, { token: live().rootToken, body });
      expect(reply.status).toBeLessThan(300);
      return reply.body;
    }

    const makeToken = async (policy: string): Promise<string> =>
      String(at(await write('auth/token/create', { policies: [policy] }), 'auth', 'accessor'));

    it('are all found, however few look-ups a second a quota allows', async () => {
      const made: string[] = [];
      for (let number = 0; number < 4; number += 1) {
        await makeToken('default');
        made.push(await makeToken('root'));
      }
      const quota = 'sys/quotas/rate-limit/few';
      await write(quota, { path: 'auth/token', rate: 4, interval: '1s' });
      try {
        const found = await listRootTokens(session());
        expect(found.map(({ accessor }) => accessor)).toEqual(expect.arrayContaining(made));
        expect(found).toHaveLength(5);
      } finally {
        await callPeer(live().cluster, 0, 'DELETE', quota, { token: live().rootToken });
      }
    });

    it('that are gone since they were listed are none, and do not hide the others', async () => {
      const accessor = await makeToken('root');
      const before = (await listRootTokens(session())).length;
      const inner = session();
      const request: PeerSession['request'] = async (method, path, ...rest) => {
        const reply = await inner.request(method, path, ...rest);
        if (path === 'auth/token/accessors') await write('auth/token/revoke-accessor', { accessor });
        return reply;
      };
      expect(await listRootTokens({ ...inner, request })).toHaveLength(before - 1);
    });

    it('are not counted where the server does not tell of one', async () => {
      const proxy = await startCuttingProxy(live().cluster);
      void proxy.cut({ path: 'auth/token/lookup-accessor', fault: { kind: 'internal-error' }, times: 100 });
      for (const count of [listRootTokens, countRootTokens]) {
        expect(await codeOf(count(session(proxy)))).toBe('server-error');
      }
      await proxy.close();
    });
  });
});
