// Servers: openbao, vault, vault-1.21
import { beforeAll, describe, expect, it } from 'vitest';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import { diffPlanAgainstServer } from '../../../src/ceremony/plan/diff-against-server.ts';
import type { RootTokenPlan } from '../../../src/ceremony-protocol/scripts/root-token-plan-schema.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { peersOf } from '../../support/ceremony.ts';
import { callPeer, sharedCluster } from '../../support/cluster.ts';
import { ceremonyToken } from '../../support/quorum.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';

const write = (path: string, data = {}): RootTokenPlan[number] => ({ action: 'write', path, data });
const remove = (path: string): RootTokenPlan[number] => ({ action: 'delete', path });
const read = (path: string, expect?: Record<string, unknown>): RootTokenPlan[number] => ({
  action: 'read',
  path,
  ...omitUndefined({ expect }),
});

describe(`a plan on ${SERVER}`, () => {
  describe('of a real server', () => {
    const shared = sharedCluster({ peers: 1 });
    let session: PeerSession;

    beforeAll(async () => {
      const { cluster, rootToken } = shared();
      const token = await ceremonyToken(shared());
      for (const [path, body] of [
        ['sys/mounts/versioned', { type: 'kv', options: { version: '2' } }],
        ['sys/mounts/transit', { type: 'transit' }],
        ['sys/auth/userpass', { type: 'userpass' }],
      ] as const) {
        await callPeer(cluster, 0, 'POST', path, { token: rootToken, body });
      }
      const [peer] = peersOf(cluster);
      if (peer === undefined) throw new Error('there is no peer');
      session = peer.session(Secret.fromText(token));
    });

    const faults = async (...plan: RootTokenPlan): Promise<readonly string[]> =>
      (await diffPlanAgainstServer(session, plan)).flatMap(({ severity, message }) =>
        severity === 'error' ? [message] : [],
      );

    it.each([
      ['no auth method is enabled', [write('auth/github/config', { organization: 'x' })]],
      ['no auth method is enabled', [read('sys/auth/github', { type: 'github' })]],
      ['no secrets engine is enabled', [write('sys/mounts/nowhere/tune', { description: 'x' })]],
      ['no secrets engine is enabled at nowhere/', [write('nowhere/roles/x')]],
      ['is a KV version 2 engine: use the path versioned/data/app', [write('versioned/app', { word: 'x' })]],
      ['has no such path', [write('transit/nonsense')]],
      ['the path does not support delete', [remove('transit/keys/app/rotate')]],
      ['removes the mount that this action needs', [remove('sys/auth/userpass'), write('auth/userpass/users/bo')]],
    ] as const)('must fail: %s', async (why, plan) => {
      expect(await faults(...plan)).toEqual([expect.stringContaining(why)]);
    });

    it('has what it needs, also by what it does itself', async () => {
      const plan = [
        write('sys/auth/github', { type: 'github' }),
        write('auth/github/config', { organization: 'x' }),
        write('auth/userpass/users/bo'),
        write('versioned/data/app', { data: {} }),
        write('transit/keys/app/rotate'),
        write('sys/policies/acl/app', { policy: '' }),
        read('sys/policies/acl/app', { name: 'app' }),
        remove('nowhere/roles/x'),
      ];
      // OpenBao has no GitHub plugin, but the ceremony token may not read the plugin catalog.
      expect(await faults(...plan)).toEqual([]);
    });

    it('reports a missing plugin if the token may read the plugin catalog', async () => {
      const root = session.peer.session(Secret.fromText(shared().rootToken));
      const findErrors = async (type: string): Promise<readonly string[]> =>
        (await diffPlanAgainstServer(root, [write('sys/auth/extra', { type })])).flatMap(({ severity, message }) =>
          severity === 'error' ? [message] : [],
        );
      expect(await findErrors('github')).toEqual(
        FLAVOUR === 'openbao' ? [expect.stringContaining('has no plugin github')] : [],
      );
      expect(await findErrors('unknown')).toEqual([expect.stringContaining('has no plugin unknown')]);
    });

    it('is told what only the other kind of server takes', async () => {
      const [audit, namespace] = [write('sys/audit/file', { type: 'file' }), write('sys/namespaces/team')];
      expect(await faults(audit, namespace)).toEqual([
        expect.stringContaining(
          FLAVOUR === 'openbao' ? 'enables audit devices only from its configuration' : 'namespaces need',
        ),
      ]);
    });
  });
});
