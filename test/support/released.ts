import { createReadStream, globSync, readFileSync } from 'node:fs';
import { chmod, cp, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Secret } from '../../src/core/secret.ts';
import { peersOf } from './ceremony.ts';
import { initialisedCluster, type LiveCluster, startAll, temporaryFolder, unsealAll, waitForAll } from './cluster.ts';

/** What the released version wrote: see the README.md there. */
export const RELEASED = join(import.meta.dirname, '../released');

/** The keys to a snapshot, as they lie beside it. */
export type ReleasedKeys = Pick<LiveCluster, 'shares' | 'threshold' | 'rootToken'>;

export function releasedJson(path: string): unknown {
  return JSON.parse(readFileSync(join(RELEASED, path), 'utf8')) as unknown;
}

/** Copies released folders into one temporary folder, and restores the private modes that git does not keep. */
export async function copyReleased(...names: readonly string[]): Promise<string> {
  const folder = await temporaryFolder();
  for (const name of names) await cp(join(RELEASED, name), folder, { recursive: true });
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    await chmod(join(entry.parentPath, entry.name), entry.isDirectory() ? 0o700 : 0o600);
  }
  await chmod(folder, 0o700);
  return folder;
}

/** A cluster of one peer that holds what one held which the released version worked on, opened with its shares. */
export async function releasedCluster(snapshot: string, keys: ReleasedKeys): Promise<LiveCluster> {
  const { cluster, rootToken } = await initialisedCluster({ peers: 1, shares: 1, threshold: 1 });
  const file = join(RELEASED, snapshot);
  const { size } = await stat(file);
  const token = Secret.fromText(rootToken);
  for (const peer of peersOf(cluster)) {
    const session = peer.session(token);
    await session.upload('sys/storage/raft/snapshot-force', { size, chunks: () => createReadStream(file) });
    session.close();
    peer.close();
  }
  token.wipe();
  // The server has only begun with it when it answers; in the end it is sealed, by the shares of the snapshot.
  await waitForAll(cluster, 'holds the snapshot', (status) => status['sealed'] === true);
  await cluster.stop('SIGTERM');
  const live = { ...keys, cluster };
  await startAll(cluster);
  await unsealAll(live);
  return live;
}

/** The plaintext shares by custodian and generation, and the verification words by script, of `d52d2e56/cluster`. */
export const EXPECTED_IN_CLUSTER = releasedJson('d52d2e56/cluster/expected.json') as {
  readonly shares: Readonly<Record<'alice' | 'bo' | 'cleo', Readonly<Record<1 | 2, string>>>>;
  readonly words: Readonly<Record<'init.yaml' | 'rotate.yaml', string>>;
};

/** Lists the files that match a glob in a released folder, as sorted paths relative to that folder. */
export function listReleased(folder: string, pattern: string): string[] {
  const paths = globSync(pattern, { cwd: join(RELEASED, folder) }).toSorted();
  if (paths.length === 0) throw new Error(`no file in ${folder} matches ${pattern}`);
  return paths;
}
