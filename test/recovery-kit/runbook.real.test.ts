import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { renderRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { readRunbookSection } from '../../src/recovery-kit/runbook/read-section.ts';
import { performOperatorTask } from '../../src/rehearsal/disaster/local-operator.ts';
import { callPeer, sharedCluster, temporaryFolder, waitForVoters } from '../support/cluster.ts';
import { rosterOf } from '../support/desk.ts';
import { at } from '../support/http.ts';
import { quorateHere } from '../support/quorate.ts';
import { rootAccessors } from '../support/quorum.ts';
import { expectServing } from '../support/recovery-page.ts';
import { leader } from '../support/rotation-faults.ts';
import { asRoot, createCeremonyLogin, logIn } from './ceremony-login.ts';
import { openRunbook, type OpenRunbook } from './follow-runbook.ts';

const getLive = sharedCluster({ voters: true });
let kit: string;
let snapshot: string;
let lostSecretId: string;

beforeAll(async () => {
  const live = getLive();
  const [laptop, offSite] = [await temporaryFolder(), await temporaryFolder()];
  kit = join(offSite, "the 'kit'");
  const snapshots = join(offSite, 'snap $HOME `shots`');
  const auth = await createCeremonyLogin(live, join(laptop, 'secret-id'));
  await asRoot(live, 'POST', 'quorate/data/canary', { data: { value: 'before the loss' } });
  await writeFile(join(laptop, 'roster.yaml'), renderRoster(rosterOf(live.shares, { cluster: 'prod', threshold: 2 })));
  const peers = live.cluster.peers.map(({ name, address }) => ({ name, address }));
  const prod = { peers, ca: live.cluster.caFile, roster: 'roster.yaml', auth, snapshots: [snapshots] };
  await writeFile(join(laptop, 'quorate.yaml'), renderYaml({ clusters: { prod } }));
  for (const args of [
    ['snapshot', 'save', snapshots],
    ['kit', kit],
  ]) {
    const ended = await quorateHere(args, { cwd: laptop });
    expect(ended.status, ended.stderr).toBe(0);
  }
  snapshot = join(snapshots, (await readdir(snapshots)).find((name) => name.endsWith('.snap')) ?? '');
  lostSecretId = await readFile(join(laptop, 'secret-id'), 'utf8');
  await rm(laptop, { recursive: true });
});

function open(): Promise<OpenRunbook> {
  const { cluster, shares } = getLive();
  return openRunbook({ kit, cluster, shares: shares.slice(1), variables: { SNAPSHOT: snapshot } });
}

async function expectReplaced(old: string, { folder, output }: OpenRunbook): Promise<string> {
  const live = getLive();
  const fresh = await readFile(join(folder, 'secrets/prod.secret-id'), 'utf8');
  expect(await logIn(live, old)).toBeUndefined();
  expect(await logIn(live, fresh)).toBeDefined();
  expect(await rootAccessors(live)).toHaveLength(1);
  expect(await readdir(join(folder, 'secrets'))).toEqual(['prod.secret-id']);
  for (const secret of [fresh, ...live.shares]) expect(output.join('')).not.toContain(secret);
  return fresh;
}

it('replaces a lost ceremony login with a quorum alone, and closes the way in again', async () => {
  const live = getLive();
  const runbook = await open();
  await runbook.follow('prod/administrator');
  lostSecretId = await expectReplaced(lostSecretId, runbook);
  for (const index of live.cluster.peers.keys())
    expect((await callPeer(live.cluster, index, 'GET', 'sys/generate-root/attempt')).status).toBeGreaterThanOrEqual(
      400,
    );
  await runbook.run('quorate drill $SHARES');
});

it('replaces a lost ceremony login without quorate', async () => {
  const live = getLive();
  const runbook = await open();
  // "Allow root token generation as above."
  const steps = readRunbookSection(await readFile(join(kit, 'RUNBOOK.md'), 'utf8'), 'prod/administrator');
  for (const step of steps) {
    if (step.kind === 'task') await performOperatorTask(live.cluster, step);
    else if (step.command.startsWith('quorate root-token')) break;
    else await runbook.run(step.command);
  }
  await expectServing(live);
  await runbook.follow('prod/administrator/stock');
  await expectReplaced(lostSecretId, runbook);
});

it('replaces a lost active node', async () => {
  const live = getLive();
  await waitForVoters(live);
  const lost = await leader(live);
  await (await open()).follow(`prod/server/peer-${lost + 1}`);
  await expectServing(live);
  expect(at((await callPeer(live.cluster, lost, 'GET', 'sys/seal-status')).body, 'sealed')).toBe(false);
});

it('restores the whole cluster without quorate', async () => {
  const live = getLive();
  await asRoot(live, 'POST', 'quorate/data/canary', { data: { value: 'after the snapshot' } });
  await live.cluster.stop();
  const runbook = await open();
  await runbook.follow('prod/cluster/stock');
  await runbook.run('quorate status');
  await expectServing(live);
  expect(at((await asRoot(live, 'GET', 'quorate/data/canary')).body, 'data', 'data', 'value')).toBe('before the loss');
  expect(await readdir(join(runbook.folder, 'secrets'))).toEqual([]);
});
