import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadRoster } from '../../../../src/ceremony/roster/roster.ts';
import type { ThrowawayCluster } from '../../../../src/rehearsal/cluster.ts';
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
  readRoster,
  rotateShares,
  serveRestarts,
  unwrap,
} from '../../../support/operations.ts';
import { errorCode } from '../../../support/quorate.ts';
import { valueOf, writeValue } from '../../../support/recovery.ts';
import { OPEN, standings } from '../../../support/sealed.ts';
import { saveSnapshot, saveWithServerCli } from '../../../support/snapshots.ts';

/** Empty servers with other addresses and another CA. They have the default autopilot intervals: see L13. */
async function startNewServers(options: { readonly seal?: string; readonly joins: boolean }): Promise<ThrowawayCluster> {
  const cluster = await freshCluster({ ...options, joins: false });
  await cluster.stop();
  await editConfigs(cluster, (text) => {
    const slow = text.replaceAll(/^ *autopilot_.*\n/gm, '').replace(/node_id = "/, '$&new-');
    return options.joins && !text.includes('node_id = "peer-1"') ? slow : slow.replaceAll(/ {2}retry_join \{[^}]*\}\n/g, '');
  });
  await startAll(cluster);
  return cluster;
}

const isInitialised = async (cluster: ThrowawayCluster): Promise<unknown> =>
  at((await callPeer(cluster, 0, 'GET', 'sys/seal-status')).body, 'initialized');

async function expectServing(live: LiveCluster, value: string): Promise<void> {
  expect([await standings(live), await valueOf(live)]).toEqual([[OPEN, OPEN, OPEN], value]);
  const members = at((await asRoot(live, 'GET', 'sys/storage/raft/configuration')).body, 'data', 'config', 'servers');
  expect((members as { node_id: string }[]).map(({ node_id: id }) => id).toSorted()).toEqual(
    ['new-peer-1', 'new-peer-2', 'new-peer-3'],
  );
  await writeValue(live, 'after the restore');
}

describe('quorate snapshot restore, onto new servers', () => {
  it("restores another tool's snapshot from before a rotation, once the old cluster is off", async () => {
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
    expect(unwrap(refused.stderr)).toContain(`still answers at 127.0.0.1:${old.cluster.peers[0]?.clusterPort}`);
    await old.cluster.stop();
    await writeFile(join(desk.folder, 'cut.snap'), (await readFile(file)).subarray(0, -1));
    expect(errorCode(await desk.run('snapshot', 'restore', 'cut.snap', ...options))).toBe('snapshot-invalid');
    expect(await isInitialised(cluster)).toBe(false);

    const ended = await desk.run('snapshot', 'restore', file, ...options);
    expect(ended.status, ended.stderr).toBe(0);
    await expectServing({ ...old, cluster }, 'in the snapshot');
    expect(await loadRoster(join(desk.folder, 'prod.roster.yaml'))).toMatchObject({ generation: 1, threshold: 2 });
    expect(await faultsOf((await lastRecord(desk.folder)).folder)).toEqual([]);
  });

  it.each(['shamir', 'transit'])('restores with the seal %s although the peers have retry_join', async (type) => {
    const seal = type === 'shamir' ? {} : { seal: await transitSeal('restore') };
    const [old, cluster] = await Promise.all([
      type === 'shamir' ? initialisedCluster({ peers: 1 }) : autoUnsealed(1, seal),
      startNewServers({ ...seal, joins: true }),
    ]);
    const before = await createOperationsDesk(old);
    await writeValue(old, 'in the snapshot');
    const file = await saveSnapshot(before);
    await old.cluster.stop();
    const desk = await createOperationsDesk(old, { cluster, roster: before.roster, token: old.rootToken });
    const shares = type === 'shamir' ? desk.shares : [];
    const ended = await desk.run('snapshot', 'restore', file, '--restart-command', await serveRestarts(cluster), ...shares);
    expect(ended.status, ended.stderr).toBe(0);
    await expectServing({ ...old, cluster }, 'in the snapshot');
  });
});
