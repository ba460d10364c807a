import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Roster } from '../../src/ceremony-protocol/roster/schema.ts';
import { PEER_FILES } from '../../src/local-cluster/cluster-files.ts';
import { callPeer, leaderIndex, type LiveCluster, temporaryFolder } from './cluster.ts';
import { faultsOf } from './completion.ts';
import { at } from './http.ts';
import { prepareRotation } from './rotation.ts';
import { waitUntil } from './wait.ts';

const VALUE = 'quorate/data/witness';

/** What `writeValue` wrote last. */
export async function valueOf(live: LiveCluster): Promise<unknown> {
  const leader = (await leaderIndex(live.cluster)) ?? 0;
  const { body } = await callPeer(live.cluster, leader, 'GET', VALUE, { token: live.rootToken });
  return at(body, 'data', 'data', 'word');
}

/** Something that a snapshot holds, or not. */
export async function writeValue(live: LiveCluster, word: string): Promise<void> {
  await waitUntil('the value is written', async () => {
    const leader = (await leaderIndex(live.cluster)) ?? 0;
    const body = { data: { word } };
    return (await callPeer(live.cluster, leader, 'POST', VALUE, { token: live.rootToken, body })).status === 200;
  });
}

/** The short intervals of a test cluster make the deadlock of Vault's restore 20 times as likely (L13). */
async function useDefaultAutopilot(peerFolder: string): Promise<void> {
  const config = join(peerFolder, PEER_FILES.config);
  await writeFile(config, (await readFile(config, 'utf8')).replaceAll(/^ *autopilot_.*\n/gm, ''));
}

/** What the people do who run the servers. */
export const handsOn =
  ({ cluster }: LiveCluster, before?: (say: string) => Promise<void>) =>
  async (say: string): Promise<void> => {
    await before?.(say);
    if (say.startsWith('Stop the servers')) {
      await cluster.stop();
      const aside = await temporaryFolder();
      for (const { name, dataFolder } of cluster.peers) {
        await rename(dataFolder, join(aside, name));
        await mkdir(dataFolder);
      }
    } else if (say.startsWith('Start the server of peer-1,')) {
      if (cluster.peers[0]?.pid !== undefined) await cluster.kill(0);
      await cluster.wipe(0);
      await useDefaultAutopilot(cluster.peers[0]?.folder ?? '');
      await cluster.start(0);
    } else if (say.startsWith('Restart the server of peer-1,')) {
      await cluster.restart(0);
    } else {
      throw new Error(`nobody knows how to: ${say}`);
    }
  };

/** Runs `recover` from the record of a failed rotation, then starts the other peers with empty storage. */
export async function recoverFromRecord(live: LiveCluster, roster: Roster, record: string): Promise<void> {
  const script = { ceremony: 'recover', record };
  const recovery = await prepareRotation({ live, roster, script, onAct: handsOn(live) });
  const { folder } = await recovery.start();
  expect(await faultsOf(folder)).toEqual([]);
  for (const index of live.cluster.peers.keys()) if (index > 0) await live.cluster.start(index);
}
