import { mkdir, readdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { beforeAll, beforeEach, expect, it } from 'vitest';
import { parse } from 'yaml';
import { initialisedCluster, type LiveCluster } from '../../../support/cluster.ts';
import { startCuttingProxy } from '../../../support/cutting-proxy.ts';
import { layDesk } from '../../../support/desk.ts';
import {
  createOperationsDesk,
  type OperationsDesk,
  readRoster,
  rotateShares,
  unwrap,
} from '../../../support/operations.ts';
import { errorCode } from '../../../support/quorate.ts';
import { FLAVOUR } from '../../../support/server.ts';
import { saveSnapshot, saveWithServerCli } from '../../../support/snapshots.ts';
import { versionUnderTest } from '../../../support/upgrade.ts';

let live: LiveCluster;
let desk: OperationsDesk;
let backups: string;

beforeAll(async () => {
  live = await initialisedCluster({ peers: 1 });
});

beforeEach(async () => {
  desk = await createOperationsDesk(live);
  backups = join(desk.folder, 'backups');
});

const listSnapshots = async (): Promise<string[]> => (await readdir(backups)).filter((name) => name.endsWith('.snap'));

it('saves a private file whose manifest names the cluster, the version and the roster', async () => {
  const file = await saveSnapshot(desk);
  expect((await stat(file)).mode & 0o777).toBe(0o600);
  expect(parse(await readFile(`${file}.manifest.yaml`, 'utf8'))).toMatchObject({
    'cluster': 'prod',
    'cluster-id': desk.roster['cluster-id'],
    'server': FLAVOUR,
    'version': await versionUnderTest(),
    'shares': 3,
    'threshold': 2,
    'roster': desk.roster,
  });
  const verified = await desk.run('snapshot', 'verify', file, '--format', 'json');
  expect(JSON.parse(verified.stdout)).toMatchObject({ generation: 1, checked: ['checksums', 'manifest'] });
});

it("reads the server, version and shares out of another tool's snapshot", async () => {
  const verified = await desk.run('snapshot', 'verify', await saveWithServerCli(live), '--format', 'json');
  expect(JSON.parse(verified.stdout)).toMatchObject({
    server: FLAVOUR,
    version: await versionUnderTest(),
    seal: 'shamir',
    shares: 3,
    threshold: 2,
    generation: null,
    checked: ['checksums'],
  });
});

it('finds a flipped bit, a cut file, and a snapshot that was swapped for another', async () => {
  const file = await saveSnapshot(desk);
  const whole = await readFile(file);
  const flipped = Buffer.from(whole);
  flipped.writeUInt8(whole.readUInt8(2000) ^ 1, 2000);
  for (const bytes of [flipped, whole.subarray(0, -100), await readFile(await saveSnapshot(desk))]) {
    await writeFile(file, bytes);
    const ended = await desk.run('snapshot', 'verify', file);
    expect([errorCode(ended), ended.status]).toEqual(['snapshot-invalid', 5]);
  }
});

it('is silent on standard error, and names the way around a damaged manifest', async () => {
  const saved = await desk.run('snapshot', 'save', 'backups', '--login', 'token');
  expect([saved.status, saved.stderr]).toEqual([0, '']);
  const file = join(backups, (await listSnapshots())[0] ?? '');
  await writeFile(`${file}.manifest.yaml`, 'manifest: 1\n');
  const ended = await desk.run('snapshot', 'verify', file);
  expect([errorCode(ended), unwrap(ended.stderr)]).toEqual([
    'snapshot-invalid',
    expect.stringContaining('without its manifest'),
  ]);
});

it('keeps the newest snapshots, and deletes no file that it did not save', async () => {
  await mkdir(backups);
  const strangers = ['prod-20200101T000000Z.snap', 'notes.txt', '.quorate-0123456789ab.partial'];
  const stale = join(backups, '.quorate-ba9876543210.partial');
  for (const path of [...strangers.map((name) => join(backups, name)), stale]) await writeFile(path, 'x');
  await utimes(stale, 0, 0);
  const saved: string[] = [];
  for (let count = 0; count < 4; count += 1) saved.push(basename(await saveSnapshot(desk, '--keep', '2')));
  const kept = saved.slice(2).flatMap((name) => [name, `${name}.manifest.yaml`]);
  expect((await readdir(backups)).toSorted()).toEqual([...strangers, ...kept].toSorted());
});

it('tries again when the download is cut off, and leaves no file when it is denied', async () => {
  const proxy = await startCuttingProxy(live.cluster, 0);
  await layDesk(desk.folder, { prod: { peers: [{ name: 'peer-1', address: proxy.address }], ca: proxy.caFile } });
  const path = 'sys/storage/raft/snapshot';
  void proxy.cut({ path, fault: { kind: 'before-reply' } });
  await saveSnapshot(desk);
  expect(proxy.requests.filter((request) => request.endsWith(path))).toHaveLength(2);

  await rm(backups, { recursive: true });
  void proxy.cut({ path, fault: { kind: 'instead', status: 403, body: { errors: ['1 error occurred'] } } });
  const denied = await desk.run('snapshot', 'save', 'backups');
  expect([errorCode(denied), await readdir(backups)]).toEqual(['denied', []]);
  await proxy.close();
});

it('warns, and deletes nothing, while the roster is from before a rotation', async () => {
  await saveSnapshot(desk);
  const old = live.shares;
  live = await rotateShares(live, 3, 2);
  for (const count of [2, 3]) {
    const ended = await desk.run('snapshot', 'save', 'backups', '--keep', '1');
    expect([ended.status, (await listSnapshots()).length]).toEqual([5, count]);
    expect(unwrap(ended.stderr)).toContain('keys have changed, but the custodian roster has not');
  }
  const peers = live.cluster.peers.map(({ name, address }) => ({ name, address }));
  const roster = await readRoster(live, { generation: 2, previous: old });
  await layDesk(desk.folder, { prod: { peers, ca: live.cluster.caFile, roster } });
  expect([basename(await saveSnapshot(desk, '--keep', '1'))]).toEqual(await listSnapshots());
});
