import { execFile } from 'node:child_process';
import { rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PREVIOUS_RELEASE } from '../servers.ts';
import {
  callPeer,
  enableAudit,
  freshCluster,
  initialise,
  leaderIndex,
  type LiveCluster,
  temporaryFolder,
  unsealAll,
  waitForVoters,
} from './cluster.ts';
import { at } from './http.ts';
import { FLAVOUR, serverBinary } from './server.ts';

/** Starts three peers of the release before the server under test. `install` changes the program of one. */
export async function startPreviousRelease(): Promise<LiveCluster> {
  const binary = join(await temporaryFolder(), 'server');
  const script = `#!/bin/sh\n[ -e program ] && exec ./program "$@"\nexec '${PREVIOUS_RELEASE[FLAVOUR]}' "$@"\n`;
  await writeFile(binary, script, { mode: 0o700 });
  const live = await initialise(await freshCluster({ binary }));
  await unsealAll(live);
  await enableAudit(live);
  await waitForVoters(live);
  return live;
}

/** Has a peer of `startPreviousRelease` run the server under test from its next start on. */
export async function install({ cluster }: LiveCluster, index: number): Promise<void> {
  const link = join(cluster.peers[index]?.folder ?? '', 'program');
  await rm(link, { force: true });
  await symlink(await serverBinary(), link);
}

export async function versionUnderTest(): Promise<string> {
  const { stdout } = await promisify(execFile)(await serverBinary(), ['version']);
  return /\bv(\d+\.\d+\.\d+)/.exec(stdout)?.[1] ?? '';
}

/** Describes why a peer must not be stopped now, by what the servers themselves say; undefined if it may. */
export async function whyUnsafeToStop({ cluster }: LiveCluster, index: number): Promise<string | undefined> {
  if ((await leaderIndex(cluster)) === index) return `peer ${index} is the active node`;
  for (const other of cluster.peers.keys()) {
    if (other === index) continue;
    const reply = await callPeer(cluster, other, 'GET', 'sys/leader').catch(() => undefined);
    if (reply?.status !== 200) return `peer ${other} is sealed or down`;
    if (at(reply.body, 'leader_address') === '') return `peer ${other} knows no active node`;
  }
  return undefined;
}
