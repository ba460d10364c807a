import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadRoster, renderRoster } from '../../../../src/ceremony-protocol/roster/roster.ts';
import type { ThrowawayCluster } from '../../../../src/local-cluster/cluster.ts';
import { transitSeal } from '../../../support/auto-seal.ts';
import { autoUnsealed } from '../../../support/auto-unseal.ts';
import { callPeer, freshCluster, initialisedCluster, type LiveCluster, startAll } from '../../../support/cluster.ts';
import { faultsOf } from '../../../support/completion.ts';
import { lastRecord } from '../../../support/desk.ts';
import { at } from '../../../support/http.ts';
import {
  asRoot,
  createOperationsDesk,
  editConfigs,
  type OperationsDesk,
  readRoster,
  rotateShares,
  serveRestarts,
  unwrap,
} from '../../../support/operations.ts';
import { itOn } from '../../../support/only-on.ts';
import { errorCode } from '../../../support/quorate.ts';
import { expectServing } from '../../../support/recovery-page.ts';
import { valueOf, writeValue } from '../../../support/recovery.ts';
import { OPEN, standings } from '../../../support/sealed.ts';
import { saveSnapshot, saveWithServerCli } from '../../../support/snapshots.ts';
import { waitUntil } from '../../../support/wait.ts';

/** Empty servers with other addresses, other node ids and another CA. With `joins`, all but the first have retry_join. */
async function startNewServers(options: {
  readonly seal?: string;
  readonly joins: boolean;
}): Promise<ThrowawayCluster> {
  const cluster = await freshCluster({ ...options, joins: false, restores: true });
  await cluster.stop();
  await editConfigs(cluster, (text) => {
    const joins = options.joins && !text.includes('node_id = "peer-1"');
    return (joins ? text : text.replaceAll(/ {2}retry_join \{[^}]*\}\n/g, '')).replace('node_id = "', '$&new-');
  });
  await startAll(cluster);
  return cluster;
}

const isInitialised = async (cluster: ThrowawayCluster): Promise<unknown> =>
  at((await callPeer(cluster, 0, 'GET', 'sys/seal-status')).body, 'initialized');

async function expectRestored(live: LiveCluster, value: string): Promise<void> {
  expect([await standings(live), await valueOf(live)]).toEqual([[OPEN, OPEN, OPEN], value]);
  for (const index of live.cluster.peers.keys()) {
    const read = (): ReturnType<typeof callPeer> =>
      callPeer(live.cluster, index, 'GET', 'quorate/data/witness', { token: live.rootToken });
    await waitUntil(
      `peer ${index} serves the value`,
      async () => at((await read()).body, 'data', 'data', 'word') === value,
    );
  }
  const members = at((await asRoot(live, 'GET', 'sys/storage/raft/configuration')).body, 'data', 'config', 'servers');
  expect((members as { node_id: string }[]).map(({ node_id: id }) => id).toSorted()).toEqual([
    'new-peer-1',
    'new-peer-2',
    'new-peer-3',
  ]);
}

describe('quorate snapshot restore, onto new servers', () => {
  it('restores a snapshot of another tool from before a rotation, once the old cluster is off', async () => {
    const [old, cluster] = await Promise.all([initialisedCluster({ peers: 1 }), startNewServers({ joins: false })]);
    const { env } = await createOperationsDesk(old);
    await writeValue(old, 'in the snapshot');
    const file = await saveWithServerCli(old);
    await writeValue(old, 'later');
    const roster = await readRoster(await rotateShares(old, 5, 3), { generation: 2, previous: old.shares });
    const desk = await createOperationsDesk(old, { cluster, roster, token: env['VAULT_TOKEN'] ?? '' });
    const options = ['--restart-command', await serveRestarts(cluster), ...desk.shares];

    const refused = await desk.run('snapshot', 'restore', file, ...options);
    expect(errorCode(refused)).toBe('preflight-failed');
    expect(unwrap(refused.stderr)).toContain(`is still running at 127.0.0.1:${old.cluster.peers[0]?.clusterPort}`);
    await old.cluster.stop();
    await writeFile(join(desk.folder, 'cut.snap'), (await readFile(file)).subarray(0, -1));
    expect(errorCode(await desk.run('snapshot', 'restore', 'cut.snap', ...options))).toBe('snapshot-invalid');
    expect(await isInitialised(cluster)).toBe(false);

    const ended = await desk.run('snapshot', 'restore', file, ...options);
    expect(ended.status, ended.stderr).toBe(0);
    await expectRestored({ ...old, cluster }, 'in the snapshot');
    await expectServing({ ...old, cluster });
    expect(await loadRoster(join(desk.folder, 'prod.roster.yaml'))).toMatchObject({ generation: 1, threshold: 2 });
    expect(await faultsOf((await lastRecord(desk.folder)).folder)).toEqual([]);
  });

  it('puts no roster in place whose shares have not opened the snapshot', async () => {
    const [old, cluster] = await Promise.all([initialisedCluster({ peers: 1 }), freshCluster({ peers: 1 })]);
    const { roster: stale } = await createOperationsDesk(old);
    const live = await rotateShares(old, 3, 2);
    const roster = await readRoster(live, { generation: 2, previous: old.shares });
    const file = await saveWithServerCli(live);
    await old.cluster.stop();
    const desk = await createOperationsDesk(old, { cluster, roster: stale, token: old.rootToken });
    const right = await createOperationsDesk(live, { cluster, roster, token: old.rootToken });
    const restore = ['snapshot', 'restore', file, '--restart-command', await serveRestarts(cluster)];

    const early = await desk.run(
      ...restore,
      ...right.shares.map((word) => (word.startsWith('-') ? word : join(right.folder, word))),
    );
    expect([errorCode(early), await isInitialised(cluster)]).toEqual(['share-unknown', false]);
    expect(unwrap(early.stderr)).toMatch(/presumably generation 1.*--roster FILE/);

    expect(errorCode(await desk.run(...restore, ...desk.shares))).toBe('shares-wrong');
    expect((await right.run('unseal', ...right.shares)).status).toBe(0);
    await writeFile(join(desk.folder, 'prod.roster.yaml'), renderRoster(roster));
    const resumed = await desk.resume();
    expect(unwrap(resumed.stderr), resumed.stderr).toContain('The roster is unchanged');
    expect([resumed.status, (await loadRoster(join(desk.folder, 'prod.roster.yaml'))).generation]).toEqual([0, 2]);
  });

  it('restarts peers whose retry_join has reached the throwaway cluster', async () => {
    const { live, desk, args } = await prepareRestore(initialisedCluster({ peers: 1 }), { joins: true });
    const ended = await desk.run(...args, ...desk.shares);
    expect(ended.status, ended.stderr).toBe(0);
    await expectRestored(live, 'in the snapshot');
  });

  itOn('vault')('names the audit device that keeps the restored server from becoming active', async () => {
    const [old, cluster] = await Promise.all([initialisedCluster({ peers: 1 }), freshCluster({ peers: 1 })]);
    const before = await createOperationsDesk(old);
    const file = await saveSnapshot(before);
    await old.cluster.stop();
    const auditFile = cluster.peers[0]?.auditFile ?? '';
    await mkdir(auditFile);
    const desk = await createOperationsDesk(old, { cluster, roster: before.roster, token: old.rootToken });
    const stopped = await desk.run(
      'snapshot',
      'restore',
      file,
      '--restart-command',
      await serveRestarts(cluster),
      ...desk.shares,
    );
    expect(errorCode(stopped), stopped.stderr).toBe('not-ready');
    expect(unwrap(stopped.stderr)).toMatch(
      /needs the audit device main\/.*likely cause is an audit device.*at audit\.log/,
    );
    await rm(auditFile, { recursive: true });
    const resumed = await desk.resume();
    expect(resumed.status, resumed.stderr).toBe(0);
  });

  it('needs no shares with auto-unseal', async () => {
    const seal = await transitSeal('restore');
    const { live, desk, args } = await prepareRestore(autoUnsealed(1, { seal }), { seal, joins: false });
    const ended = await desk.run(...args);
    expect(ended.status, ended.stderr).toBe(0);
    await expectRestored(live, 'in the snapshot');
  });

  it('restores nothing into auto-unseal peers that join by themselves, and continues with one server', async () => {
    const seal = await transitSeal('restore');
    const { live, desk, args } = await prepareRestore(autoUnsealed(1, { seal }), { seal, joins: true });
    const { cluster } = live;
    expect(unwrap((await desk.run(...args)).stderr)).toContain('has joined peer-1 automatically');
    await cluster.stop();
    for (const index of cluster.peers.keys()) await cluster.wipe(index);
    await cluster.start(0);
    const waiting = await desk.resume();
    expect(errorCode(waiting), waiting.stderr).toBe('terminal-needed');
    expect(unwrap(waiting.stderr)).toContain('Start the server of peer-2');
    await startAll(cluster);
    const ended = await desk.resume();
    expect(ended.status, ended.stderr).toBe(0);
    await expectRestored(live, 'in the snapshot');
  });
});

/** Saves a snapshot of a cluster, and stops that. @returns the new servers, and the command that restores onto them. */
async function prepareRestore(
  starting: Promise<LiveCluster>,
  options: Parameters<typeof startNewServers>[0],
): Promise<{ readonly live: LiveCluster; readonly desk: OperationsDesk; readonly args: readonly string[] }> {
  const [old, cluster] = await Promise.all([starting, startNewServers(options)]);
  const before = await createOperationsDesk(old);
  await writeValue(old, 'in the snapshot');
  const file = await saveSnapshot(before);
  await old.cluster.stop();
  return {
    live: { ...old, cluster },
    desk: await createOperationsDesk(old, { cluster, roster: before.roster, token: old.rootToken }),
    args: ['snapshot', 'restore', file, '--restart-command', await serveRestarts(cluster)],
  };
}
