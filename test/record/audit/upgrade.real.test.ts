// Servers: vault-1.21 (upgrades it to Vault 2)
import { rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { RecordVerificationJson } from '../../../src/record/verify.ts';
import { renderRoster } from '../../../src/ceremony-protocol/roster/roster.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { callPeer, initialisedCluster, reseal, temporaryFolder, unsealAll } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { type Ended, quorate } from '../../support/quorate.ts';
import { ceremonyToken } from '../../support/quorum.ts';
import { rosterOf } from '../../support/rotation.ts';
import { shareFiles } from '../../support/sealed.ts';
import { binaryOf } from '../../support/server.ts';

it('ties ceremonies from before and after the upgrade to one log, and alerts for each one without a record', async () => {
  const folder = await temporaryFolder();
  const binary = join(folder, 'vault');
  await symlink(await binaryOf('vault-1.21'), binary);
  const live = await initialisedCluster({ peers: 1, binary });
  const { cluster } = live;
  const { name, address, auditFile, logFile } = cluster.peers[0]!;
  const token = await ceremonyToken(live);
  await writeFile(join(folder, 'roster.yaml'), renderRoster(await rosterOf(live, ['Alice', 'Bo', 'Cleo'])));
  const test = { peers: [{ name, address }], ca: cluster.caFile, roster: 'roster.yaml', auth: { method: 'token' } };
  await writeFile(join(folder, 'quorate.yaml'), renderYaml({ clusters: { test } }));
  const plan = [{ action: 'read', path: 'sys/policies/acl/default' }];
  await writeFile(
    join(folder, 'root.yaml'),
    renderYaml({ ceremony: 'root-token', title: 'Root', cluster: 'test', plan }),
  );
  const shares = await shareFiles(folder, live.shares.slice(0, 2));
  const run = (...args: readonly string[]): Promise<Ended> =>
    quorate([...args, '--format', 'json'], { cwd: folder, env: { VAULT_TOKEN: token } });

  const records: string[] = [];
  const holdCeremonies = async (): Promise<void> => {
    for (const args of [['drill'], ['root-token', 'root.yaml']]) {
      const ended = await run(...args, ...shares);
      expect(ended.status, ended.stderr).toBe(0);
      records.push(String(at(JSON.parse(ended.stdout), 'folder')));
    }
  };
  await holdCeremonies();
  await rm(binary);
  await symlink(await binaryOf('vault'), binary);
  await reseal(live);
  await unsealAll(live);
  expect(at((await callPeer(cluster, 0, 'GET', 'sys/seal-status')).body, 'version')).toMatch(/^2\./);
  await holdCeremonies();

  for (const record of records) {
    const { findings, audit } = JSON.parse(
      (await run('ceremony', 'verify', record, '--audit', auditFile)).stdout,
    ) as RecordVerificationJson;
    const wrong = findings.filter(({ about, outcome }) => about === 'audit log' && !['ok', 'note'].includes(outcome));
    expect([wrong, audit?.calls[0]?.state], record).toEqual([[], 'found']);
  }
  const alerts = async (...logs: readonly string[]): Promise<readonly string[]> => {
    const { stdout } = await run('watch', '--once', ...logs);
    const found = at(JSON.parse(stdout), 'alerts') as readonly { readonly rule: string; readonly what: string }[];
    return found.filter(({ rule }) => rule === 'quorum-operation').map(({ what }) => what.replace(/:.*/, ''));
  };
  expect(await alerts(auditFile, logFile)).toEqual([]);

  // Seconds after the recorded ones, with their login, and with a share each.
  for (const [start, body] of [
    ['sys/rekey/init', { secret_shares: 3, secret_threshold: 2 }],
    ['sys/rekey/init', { secret_shares: 3, secret_threshold: 2 }],
    ['sys/generate-root/attempt', {}],
  ] as const) {
    const nonce = at((await callPeer(cluster, 0, 'PUT', start, { token, body })).body, 'nonce');
    await callPeer(cluster, 0, 'PUT', start.replace(/\w+$/, 'update'), { token, body: { key: live.shares[0], nonce } });
    await callPeer(cluster, 0, 'DELETE', start, { token, body: { nonce } });
  }
  const rekey = 'rotation of the root key, or drill';
  expect(await alerts(auditFile)).toEqual([rekey, rekey, 'generation of a root token']);
});
