import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { renderRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { autoUnsealed } from '../support/auto-unseal.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { rosterOf } from '../support/desk.ts';
import { quorateHere } from '../support/quorate.ts';
import { expectServing } from '../support/recovery-page.ts';
import { createCeremonyLogin, logIn } from './ceremony-login.ts';
import { openRunbook } from './follow-runbook.ts';

it('recovers a cluster with auto-unseal and its login, and the cluster also without quorate', async () => {
  const live = await autoUnsealed(2, { restores: true });
  const { cluster, shares } = live;
  const laptop = await temporaryFolder();
  const auth = await createCeremonyLogin(live, join(laptop, 'secret-id'));
  const roster = { ...rosterOf(shares, { cluster: 'prod', threshold: 2 }), seal: 'recovery' } as const;
  await writeFile(join(laptop, 'roster.yaml'), renderRoster(roster));
  const peers = cluster.peers.map(({ name, address }) => ({ name, address }));
  const prod = { peers, ca: cluster.caFile, roster: 'roster.yaml', auth, snapshots: ['snapshots'] };
  await writeFile(join(laptop, 'quorate.yaml'), renderYaml({ clusters: { prod } }));
  for (const args of [
    ['snapshot', 'save', 'snapshots'],
    ['kit', 'kit'],
  ]) {
    const ended = await quorateHere(args, { cwd: laptop });
    expect(ended.status, ended.stderr).toBe(0);
  }
  const [name = ''] = await readdir(join(laptop, 'snapshots'));
  const variables = { SNAPSHOT: join(laptop, 'snapshots', name) };
  const runbook = await openRunbook({ kit: join(laptop, 'kit'), cluster, shares: shares.slice(1), variables });

  for (const section of ['prod/cluster/stock', 'prod/cluster']) {
    await cluster.stop();
    await runbook.follow(section);
    await expectServing(live);
  }
  await runbook.follow('prod/administrator');
  expect(await logIn(live, await readFile(join(laptop, 'secret-id'), 'utf8'))).toBeUndefined();
  expect(await logIn(live, await readFile(join(runbook.folder, 'secrets/prod.secret-id'), 'utf8'))).toBeDefined();
});
