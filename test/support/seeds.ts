import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { atEnd } from './at-end.ts';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';

/*
 * What a first peer, or a database, has on its disk right after it was initialised. A run of vitest keeps it, so that the
 * next test file that wants the same copies it, and does not wait for Raft's first election. As the global set-up of the
 * real tests this file makes the place for that.
 */

const FOLDER = 'QUORATE_TEST_SEEDS';

export async function setup(): Promise<() => Promise<void>> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-seeds-'));
  process.env[FOLDER] = folder;
  return () => rm(folder, { recursive: true, force: true });
}

interface Keys {
  /** Hexadecimal, in the server's order. */
  readonly shares: readonly string[];
  readonly rootToken: string;
}

interface Seed {
  readonly keys: Keys;
  /** Before the servers start: `prepare` of a cluster's options. */
  readonly sow: (cluster: string) => Promise<object>;
}

const taken = new Map<string, number>();
atEnd(() => {
  taken.clear();
});

/**
 * Where the seed of this kind is that this test file has not had yet: two clusters of one test file must not be the same
 * one. Undefined outside of a run of vitest.
 */
export function nextSeed(kind: string): string | undefined {
  const parent = process.env[FOLDER];
  if (parent === undefined) return undefined;
  const count = (taken.get(kind) ?? 0) + 1;
  taken.set(kind, count);
  return join(parent, `${kind}-${count}`);
}

/** Undefined while nobody has kept it. */
export async function takeSeed(folder: string): Promise<Seed | undefined> {
  const text = await readFile(join(folder, 'keys.json'), 'utf8').catch(() => undefined);
  if (text === undefined) return undefined;
  return {
    keys: JSON.parse(text) as Keys,
    async sow(cluster) {
      await cp(join(folder, 'data'), join(cluster, 'peer-1', 'data'), { recursive: true });
      return {};
    },
  };
}

/** Keeps what a cluster is whose first peer was just initialised, and is sealed. */
export async function keepSeed(folder: string, cluster: ThrowawayCluster, keys: Keys): Promise<void> {
  const made = await mkdtemp(`${folder}-`);
  await cp(cluster.peers[0]?.dataFolder ?? '', join(made, 'data'), { recursive: true });
  await writeFile(join(made, 'keys.json'), JSON.stringify(keys));
  await keep(made, folder);
}

/**
 * Makes the folder `data` of a database by `make`, which takes a second or so, or by copying what that made when a run of
 * vitest needed it first. Owners stay as they are.
 */
export async function seedDatabase(kind: string, data: string, make: () => unknown): Promise<void> {
  const parent = process.env[FOLDER];
  const seed = join(parent ?? '', kind);
  const copy = (from: string, to: string): Promise<unknown> => promisify(execFile)('cp', ['-a', from, to]);
  if (parent !== undefined && existsSync(seed)) {
    await copy(seed, data);
    return;
  }
  make();
  if (parent === undefined) return;
  const made = await mkdtemp(`${seed}-`);
  await copy(data, join(made, 'data'));
  await keep(join(made, 'data'), seed);
  await rm(made, { recursive: true, force: true });
}

/** Whoever is first has kept it; all are as good. */
const keep = (made: string, folder: string): Promise<void> =>
  rename(made, folder).catch(() => rm(made, { recursive: true, force: true }));

/** Tells the first peer where it is now; it reads that when it is unsealed (both servers). */
export async function settle({ peers: [first] }: ThrowawayCluster): Promise<void> {
  if (first === undefined) throw new Error('a cluster without peers');
  const only = [{ id: first.name, address: `127.0.0.1:${first.clusterPort}`, non_voter: false }];
  await writeFile(join(first.dataFolder, 'raft', 'peers.json'), JSON.stringify(only));
}
