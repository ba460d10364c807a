import { copyFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { writeExpectedConfigChanges } from '../../../src/vault/setup/expected-config-changes.ts';
import { BUILD } from '../../support/access.ts';
import { sharedBroker } from '../../support/broker.ts';
import { type LiveCluster, temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { SERVER } from '../../support/server.ts';
import { sessionAt } from '../../support/session.ts';
import { sharedWallet } from '../../support/wallet.ts';
import { addUser, auditedServer, briefly, type Call, foundIn, logIn } from '../support.ts';

const PATH = 'sys/policies/acl/quorate-db-app-login';
/** That no setup by quorate writes, and that something else writes too. */
const [OTHERS, TWICE] = ['sys/policies/acl/mine', 'sys/policies/acl/quorate-db-web-login'];

describe(`what a setup leaves word of, on ${SERVER}`, () => {
  describe('with its audit log', () => {
    const prepared = auditedServer();
    const folderOf = async ({ cluster }: LiveCluster): Promise<string> => {
      const folder = await temporaryFolder();
      await copyFile(cluster.configFile, join(folder, 'quorate.yaml'));
      return folder;
    };
    const change = (call: Call, token: string, path = PATH): Promise<unknown> =>
      call('PUT', path, { body: { policy: 'path "kv/a" { capabilities = ["read"] }' }, token });
    const command = 'quorate db setup';

    it('is no alert, while the same login does no more than a setup does', async () => {
      const { live, call, admin } = prepared();
      const folder = await folderOf(live);
      const found = await foundIn(
        live,
        async () => {
          const missing = await writeExpectedConfigChanges(join(folder, 'records'), sessionAt(live, admin), {
            command,
            paths: [PATH, OTHERS, TWICE],
          });
          expect(missing).toBeUndefined();
          for (const path of [PATH, OTHERS, TWICE, TWICE]) await change(call, admin, path);
        },
        folder,
      );
      expect(briefly(found)).toEqual([
        `configuration: policy changed: update ${OTHERS}`,
        `configuration: policy changed: update ${TWICE}, as quorate db setup does`,
      ]);
    });

    it('is no alert for a setup with more paths than one file may hold', async () => {
      const { live, call, admin } = prepared();
      const folder = await folderOf(live);
      const paths = [...Array.from({ length: 30_000 }, (_, index) => `${PATH}-${index}`), PATH];
      const found = await foundIn(
        live,
        async () => {
          await writeExpectedConfigChanges(join(folder, 'records'), sessionAt(live, admin), { command, paths });
          for (const path of [`${PATH}-0`, PATH, OTHERS]) await change(call, admin, path);
        },
        folder,
      );
      expect(briefly(found)).toEqual([`configuration: policy changed: update ${OTHERS}`]);
    });

    it('excuses nobody else, whatever is written into the folder', async () => {
      const { live, call, admin } = prepared();
      const folder = await folderOf(live);
      const thief = await logIn(call, 'ada');
      const records = join(folder, 'records');
      const found = await foundIn(
        live,
        async () => {
          await writeExpectedConfigChanges(records, sessionAt(live, admin), { command, paths: [PATH] });
          const [name = ''] = await readdir(join(records, 'setups'));
          const said = JSON.parse(await readFile(join(records, 'setups', name), 'utf8')) as object;
          // Without the server nobody can tell what its log has in place of a login.
          const login = { main: `hmac-sha256:${'0'.repeat(64)}` };
          await writeFile(join(records, 'setups', 'forged.json'), JSON.stringify({ ...said, login }));
          await writeFile(join(records, 'setups', 'damaged.json'), '{');
          await change(call, thief);
        },
        folder,
      );
      expect(briefly(found)).toEqual([`configuration: policy changed: update ${PATH}, as quorate db setup does`]);
    });

    it('holds for a quarter of an hour', async () => {
      const { live, call, admin } = prepared();
      const folder = await folderOf(live);
      const setups = join(folder, 'records', 'setups');
      const found = await foundIn(
        live,
        async () => {
          await writeExpectedConfigChanges(join(folder, 'records'), sessionAt(live, admin), {
            command,
            paths: [PATH],
          });
          const [name = ''] = await readdir(setups);
          const said = JSON.parse(await readFile(join(setups, name), 'utf8')) as object;
          const time = new Date(Date.now() - 3_600_000).toISOString();
          await writeFile(join(setups, name), JSON.stringify({ ...said, time }));
          await change(call, admin);
        },
        folder,
      );
      expect(found).toMatchObject([{ rule: 'configuration' }]);
    });

    it('cannot be left by a login that may not ask for HMACs', async () => {
      const { live } = prepared();
      const token = await addUser(live, 'bob', 'path "sys/policies/*" { capabilities = ["update"] }');
      const folder = await temporaryFolder();
      await mkdir(join(folder, 'records'));
      const missing = await writeExpectedConfigChanges(join(folder, 'records'), sessionAt(live, token), {
        command,
        paths: [PATH],
      });
      expect(missing).toBe('denied');
      expect(await readdir(join(folder, 'records'))).toEqual([]);
    });
  });
});

describe('quorate shares setup', () => {
  const shared = sharedWallet();

  it('is no alert of a changed configuration', async () => {
    const { clusters, run, folder } = shared();
    const found = await foundIn(
      clusters.north,
      async () => {
        const { status, stderr } = await run(['shares', 'setup', 'treasury', '--yes']);
        expect([status, stderr.includes('quorate watch')]).toEqual([0, false]);
      },
      folder,
    );
    // The operator of this test has a root token.
    expect(found.map(({ rule }) => rule)).toEqual(['root-token']);
  });
});

describe('setups that write to secrets engines', () => {
  const shared = sharedBroker({ engine: 'postgresql', apply: false });

  it('raise no alert', async () => {
    const { live, run, root, folder } = shared();
    await copyFile(live.cluster.configFile, join(folder, 'quorate.yaml'));
    await copyFile(live.cluster.caFile, join(folder, 'ca.pem'));
    const access = {
      ...BUILD,
      roles: [{ name: 'billing', method: 'cert', authority: 'keys', allow: { 'kv/a': ['read'] } }],
      network: ['127.0.0.1/32'],
      certificates: [{ mount: 'keys', authority: { 'name': 'Example keys', 'self-signed': '3650d' } }],
    };
    await writeFile(join(folder, 'access.yaml'), JSON.stringify(access));
    const succeed = async (...args: readonly string[]): Promise<string> => {
      const { status, stdout, stderr } = await run(args, root);
      expect(status, stderr).toBe(0);
      return stdout;
    };
    const work = async (): Promise<void> => {
      await succeed('db', 'setup', 'setup.yaml', '--yes');
      await succeed('access', 'setup', 'access.yaml', '--yes');
      await succeed('access', 'key', 'issue', 'billing', '--holder', 'job', '--output', 'job.pem');
      const listed = await succeed('access', 'key', 'list', 'billing', '--format', 'json');
      await succeed('access', 'key', 'revoke', 'billing', String(at(JSON.parse(listed), 'keys', 0, 'accessor')));
    };
    // The operator of this test has a root token.
    expect(briefly((await foundIn(live, work, folder)).filter(({ rule }) => rule !== 'root-token'))).toEqual([]);
  });
});
