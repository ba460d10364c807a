import { readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { Secret } from '../../../src/core/secret.ts';
import { openClusterSession } from '../../../src/vault/cluster/cluster-session.ts';
import { connectPeer } from '../../../src/vault/cluster/connect-peer.ts';
import { listWatchedApiKeys } from '../../../src/watch/commands/list-api-keys.ts';
import type { WatchedApiKey } from '../../../src/watch/expiring-api-keys.ts';
import { reserveFreePorts } from '../../../src/local-cluster/ports.ts';
import { BUILD, sharedBench } from '../../support/access.ts';
import { at } from '../../support/http.ts';
import { startQuorate } from '../../support/quorate.ts';
import { SERVER } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';
import { readTracked } from '../../structure/source-tree.ts';
import { toldBy } from '../support.ts';

const DAY = 86_400_000;
/** The setup file of the manual, for this machine. */
const [, MANUAL = ''] = /```yaml\n(# watch\.yaml\n[^`]*)```/.exec(readTracked('docs/watch.md')) ?? [];
const SETUP = stringify({ ...(parse(MANUAL) as object), network: ['127.0.0.0/8'] });

/** Its keys are client certificates. */
const BILLING = {
  name: 'billing',
  network: ['127.0.0.0/8'],
  roles: [{ name: 'billing', method: 'cert', authority: 'keys', allow: { 'kv/data/billing/*': ['read'] } }],
  certificates: [{ mount: 'keys', authority: { 'name': 'Example keys', 'self-signed': '3650d' } }],
};

describe(`API keys that expire, on ${SERVER}`, () => {
  describe('with the login of the manual', () => {
    const shared = sharedBench();

    it('are seen, and nothing else can be done with it', async () => {
      const { access, asRoot, folder, live, write } = await shared();
      await write('build.yaml', BUILD);
      await writeFile(join(folder, 'watch.yaml'), SETUP);
      const well = async (...args: readonly string[]): Promise<void> => {
        const ended = await access(...args);
        expect(ended.status, ended.stderr).toBe(0);
      };
      await write('billing.yaml', BILLING);
      for (const file of ['build.yaml', 'billing.yaml', 'watch.yaml']) await well('setup', file, '--yes');
      await well('key', 'issue', 'billing', '--holder', 'erp', '--output', 'billing.pem', '--ttl', '24d');
      await well('key', 'issue', 'watch', '--holder', 'quorate-watch', '--output', 'watch.key');
      await well('key', 'issue', 'ci', '--holder', 'github-build', '--output', 'ci.key', '--ttl', '20d');
      await well('key', 'issue', 'ci', '--holder', 'a-test', '--output', 'test.key', '--ttl', '1h');
      const roleId = String(at((await asRoot('GET', 'auth/approle/role/watch/role-id')).body, 'data', 'role_id'));

      const [port = 0] = await reserveFreePorts(1);
      await writeFile(join(folder, 'audit.log'), '');
      // Beside the other one, which names files from its folder on.
      const config = join(dirname(live.cluster.configFile), 'watching.yaml');
      const auth = { 'method': 'approle', 'role-id': roleId, 'secret-id-file': join(folder, 'watch.key') };
      const logs = [join(folder, 'audit.log')];
      await writeFile(
        config,
        `${await readFile(live.cluster.configFile, 'utf8')}\n${stringify({ watch: { logs, auth } })}`,
      );
      const args = ['watch', '--config', config, '--state', 'state.json', '--metrics', `127.0.0.1:${port}`];
      const watch = startQuorate(args, { cwd: folder });
      const expiry = await waitUntil('it has seen the keys', async () => {
        const text = await fetch(`http://127.0.0.1:${port}/metrics`).then(
          (reply) => reply.text(),
          () => '',
        );
        return /^quorate_watch_next_key_expiry_timestamp_seconds (\S+)$/m.exec(text)?.[1];
      });
      expect(Math.abs(Number(expiry) * 1000 - Date.now() - 20 * DAY)).toBeLessThan(DAY);
      watch.child.kill('SIGTERM');
      const ended = await watch.ended;
      expect([ended.status, ended.stdout]).toEqual([0, '']);
      expect(ended.stderr).not.toContain('Not checking API key expiry');

      const secretId = await readFile(join(folder, 'watch.key'), 'utf8');
      const login = await asRoot('POST', 'auth/approle/login', { role_id: roleId, secret_id: secretId });
      const peer = connectPeer({ name: 'one', address: live.cluster.peers[0]!.address, ca: live.cluster.caFile });
      const token = Secret.fromText(String(at(login.body, 'auth', 'client_token')));
      const session = openClusterSession(peer.session(token), [peer]);
      const due = async (days: number): Promise<readonly WatchedApiKey[]> => {
        const keys = await listWatchedApiKeys(session, Date.now() + days * DAY);
        return keys.filter(({ isDue }) => isDue);
      };
      try {
        expect(await due(9)).toEqual([]);
        const [old, ...others] = await due(11);
        expect([old?.holder, others]).toEqual(['github-build', []]);
        expect((await due(13)).map(({ holder }) => holder)).toEqual(['github-build', 'erp']);
        await well('key', 'rotate', 'ci', '--holder', 'github-build', '--output', 'new.key');
        // The new one is for as many days.
        expect((await due(11)).map(({ accessor }) => accessor)).not.toContain(old?.accessor);
        for (const path of ['secret-id', 'secret-id-accessor/destroy', 'secret-id/lookup']) {
          expect((await session.request('POST', `auth/approle/role/ci/${path}`, {})).status).toBe(403);
        }
      } finally {
        token.wipe();
        session.close();
        peer.close();
      }
    });

    it('are an alert when the login is refused', async () => {
      const { folder, live } = await shared();
      await writeFile(join(folder, 'wrong.key'), 'not-a-key', { mode: 0o600 });
      const login = 'approle,role-id=nobody,secret-id-file=wrong.key';
      const config = ['--config', live.cluster.configFile];
      const watch = startQuorate(['watch', 'audit.log', '--state', 'other.json', ...config, '--login', login], {
        cwd: folder,
      });
      const told = toldBy(watch);
      await waitUntil('it tells', () => told.length > 0);
      expect(told[0]).toMatchObject({
        rule: 'expiring-key',
        what: expect.stringContaining('cannot list the API keys') as string,
      });
      watch.child.kill('SIGTERM');
      expect((await watch.ended).status).toBe(0);
    });
  });
});
