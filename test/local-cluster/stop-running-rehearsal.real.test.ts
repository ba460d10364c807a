// Servers: openbao (tests how servers are ended, which is the same for both)
import { execFile, spawn } from 'node:child_process';
import { cp, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { createSubprocessRunner } from '../../src/core/programs/run.ts';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { createSimulatedCustodians } from '../../src/local-cluster/simulated-custodians.ts';
import { removeFilesAndEmptyFolders, stopRunningRehearsal } from '../../src/local-cluster/stop-running-rehearsal.ts';
import { baoBinary } from '../support/server.ts';
import { callPeer, freshCluster, temporaryFolder } from '../support/cluster.ts';
import { isRunning, processesNaming } from '../support/processes.ts';
import { waitUntil } from '../support/wait.ts';

const run = createSubprocessRunner(process.env);

function pidsOf(cluster: ThrowawayCluster): number[] {
  return cluster.peers.map((peer) => peer.pid ?? 0);
}

describe('a kept cluster', () => {
  it('lives on without a watchdog, and is ended with its custodians and its folder', async () => {
    const cluster = await freshCluster();
    const custodians = await createSimulatedCustodians({
      folder: join(cluster.folder, 'people'),
      names: ['Alice', 'Bob'],
      run,
    });
    const watchdog = cluster.watchdogPid ?? 0;
    const pids = pidsOf(cluster);
    const file = await cluster.keep({ gnupgHomes: custodians.gnupgHomes });
    await custodians.keep();
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect(isRunning(watchdog)).toBe(false);
    expect((await callPeer(cluster, 0, 'GET', 'sys/seal-status')).status).toBe(200);

    const { stopped } = await stopRunningRehearsal(cluster.folder, run);
    expect(stopped).toEqual(['peer-1', 'peer-2', 'peer-3']);
    expect(pids.map(isRunning)).toEqual([false, false, false]);
    await waitUntil('no agent runs', () => processesNaming(cluster.folder).length === 0);
    await expect(stat(cluster.folder)).rejects.toMatchObject({ code: 'ENOENT' });
  });

  it('outlives the process that started it', async () => {
    const folder = await temporaryFolder();
    const program = join(import.meta.dirname, 'programs', 'start-cluster.ts');
    const { stdout } = await promisify(execFile)(process.execPath, [program, folder, await baoBinary(), 'keep']);
    const { pids, watchdog } = JSON.parse(stdout) as { pids: number[]; watchdog: number };
    await waitUntil('nobody is left to end them', () => !isRunning(watchdog));
    expect(pids.map(isRunning)).toEqual([true, true, true]);

    // What was put there since is left, and so is the folder in which somebody stands.
    const place = join(folder, 'cluster');
    await mkdir(join(place, 'notes'));
    await writeFile(join(place, 'notes/mine'), 'precious');
    const { stopped, left } = await stopRunningRehearsal(place, run, place);
    expect([stopped.length, left]).toEqual([3, ['notes/mine']]);
    expect(pids.map(isRunning)).toEqual([false, false, false]);
    expect(await readdir(place, { recursive: true })).toEqual(['notes', 'notes/mine']);
    await removeFilesAndEmptyFolders(place, left, place);
    expect(await readdir(place)).toEqual([]);
  });

  it('never ends a process that is not its own', async () => {
    const cluster = await freshCluster({ peers: 1 });
    const stranger = spawn('sleep', ['60'], { stdio: 'ignore' });
    // One that knows the configuration's name, as an editor with the file open would, but is no server of it.
    const config = join(cluster.folder, 'peer-1', 'server.hcl');
    const reader = spawn('/bin/sh', ['-c', 'sleep 60; exit 0', `-config=${config}`], { stdio: 'ignore', cwd: '/' });
    try {
      const file = await cluster.keep();
      await cluster.stop();
      for (const { pid } of [stranger, reader]) {
        const kept = JSON.parse(await readFile(file, 'utf8')) as { peers: { pid: number }[] };
        for (const peer of kept.peers) peer.pid = pid ?? 0;
        await cp(cluster.folder, `${cluster.folder}.copy`, { recursive: true });
        await writeFile(file, JSON.stringify(kept));
        expect(await stopRunningRehearsal(cluster.folder, run)).toEqual({ stopped: [], left: [] });
        expect(isRunning(pid ?? 0)).toBe(true);
        await cp(`${cluster.folder}.copy`, cluster.folder, { recursive: true });
      }
    } finally {
      stranger.kill();
      reader.kill('SIGKILL');
    }
  });

  it('deletes nothing where no cluster was kept', async () => {
    const folder = await temporaryFolder();
    await writeFile(join(folder, 'mine'), 'precious');
    await expect(stopRunningRehearsal(folder, run)).rejects.toMatchObject({ code: 'file-missing' });
    await writeFile(join(folder, 'cluster.json'), '{}');
    await expect(stopRunningRehearsal(folder, run)).rejects.toMatchObject({ code: 'file-invalid' });
    await writeFile(join(folder, 'cluster.json'), 'no JSON');
    await expect(stopRunningRehearsal(folder, run)).rejects.toMatchObject({ code: 'file-invalid' });
    const elsewhere = { quorate: 'kept cluster', folder: '/nowhere', peers: [], gnupgHomes: [] };
    await writeFile(join(folder, 'cluster.json'), JSON.stringify(elsewhere));
    await expect(stopRunningRehearsal(folder, run)).rejects.toMatchObject({ code: 'file-invalid' });
    await expect(stopRunningRehearsal(join(folder, 'none'), run)).rejects.toMatchObject({ code: 'file-missing' });
    expect(await readFile(join(folder, 'mine'), 'utf8')).toBe('precious');
  });
});
