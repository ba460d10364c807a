import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll } from 'vitest';
import {
  type ThrowawayClusterOptions,
  startThrowawayCluster,
  type ThrowawayCluster,
} from '../../src/local-cluster/cluster.ts';
import { PEER_FILES } from '../../src/local-cluster/cluster-files.ts';
import { INSTALLED, type ServerName } from '../servers.ts';
import { askAfterFailure, atEnd } from './at-end.ts';
import { binaryOf, SERVER } from './server.ts';
import { at, call, type HttpOptions, type HttpReply } from './http.ts';
import { endsOfLogs } from './server-logs.ts';
import { keepSeed, nextSeed, settle, takeSeed } from './seeds.ts';
import { waitUntil } from './wait.ts';

type FreshOptions = Partial<Omit<ThrowawayClusterOptions, 'folder' | 'flavour'>> & {
  /** Default: the server under test. */
  readonly server?: ServerName;
};

export interface InitOptions extends Omit<FreshOptions, 'seal' | 'prepare'> {
  /** Default 3 and 2. */
  readonly shares?: number;
  readonly threshold?: number;
  /** Default true. When false, all peers have joined, were restarted and are sealed. */
  readonly unsealed?: boolean;
  /** Whether to wait until all peers are voters: seconds more. Default false. */
  readonly voters?: boolean;
}

export interface LiveCluster {
  readonly cluster: ThrowawayCluster;
  /** Hexadecimal, in the server's order. */
  readonly shares: readonly string[];
  readonly threshold: number;
  readonly rootToken: string;
}

const folders: string[] = [];
const clusters: ThrowawayCluster[] = [];

// Whatever a test file started is gone when it ends.
atEnd(async () => {
  await Promise.all(clusters.splice(0).map((cluster) => cluster.remove()));
  await Promise.all(folders.splice(0).map((folder) => rm(folder, { recursive: true, force: true })));
});

askAfterFailure(async () =>
  (await Promise.all(clusters.map(({ folder }) => endsOfLogs(folder, 'troubles')))).join('\n'),
);

/** A folder with a short path, deleted at the end of the test file; in `/dev/shm` it is in memory. */
export async function temporaryFolder(parent = tmpdir()): Promise<string> {
  const folder = await mkdtemp(join(parent, 'quorate-test-'));
  folders.push(folder);
  return folder;
}

/** For Go: servers that live for seconds need not clean up. */
const FRUGAL = { GOGC: 'off', GOMEMLIMIT: '300MiB' };

/** A cluster whose peers listen, uninitialised. Under a second. */
export async function freshCluster(options: FreshOptions = {}): Promise<ThrowawayCluster> {
  const { server = SERVER } = options;
  const binary = options.binary ?? (await binaryOf(server));
  const environment = { ...FRUGAL, ...options.environment };
  const folder = join(await temporaryFolder(), 'cluster');
  const cluster = await startThrowawayCluster({
    ...options,
    flavour: INSTALLED[server].flavour,
    binary,
    folder,
    environment,
  });
  clusters.push(cluster);
  return cluster;
}

/** A cluster that was initialised by its first peer, with shares in clear. About 2 s, with more peers 4 s, with `voters` 7 s. */
export async function initialisedCluster(options: InitOptions = {}): Promise<LiveCluster> {
  const live = await seededCluster(options);
  const { cluster } = live;
  await unsealPeer(live, 0);
  await waitUntil('the first peer leads', () => leaderIndex(cluster));
  if (options.audit ?? true) await enableAudit(live);
  await Promise.all(cluster.peers.slice(1).map((_, index) => letJoin(cluster, index + 1)));
  await unsealAll(live);
  if (options.voters ?? false) await waitForVoters(live);
  await prepareCluster?.(live);
  if (!(options.unsealed ?? true)) await reseal(live);
  return live;
}

let prepareCluster: ((live: LiveCluster) => Promise<void>) | undefined;
atEnd(() => {
  prepareCluster = undefined;
});

/** Runs `prepare` for each cluster that `initialisedCluster` starts in this test file. */
export function onEachCluster(prepare: (live: LiveCluster) => Promise<void>): void {
  prepareCluster = prepare;
}

/** A cluster of which the first peer is initialised, and all are sealed. */
async function seededCluster(given: InitOptions): Promise<LiveCluster> {
  // `letJoin` has them join.
  const options = { ...given, joins: false };
  const { server = SERVER, shares = 3, threshold = 2, audit = true } = options;
  const folder = nextSeed([server, shares, threshold, audit ? 'audited' : 'silent'].join('-'));
  const seed = folder === undefined ? undefined : await takeSeed(folder);
  if (seed !== undefined) {
    const cluster = await freshCluster({ ...options, prepare: seed.sow });
    await settle(cluster);
    return { cluster, threshold, ...seed.keys };
  }
  const cluster = await freshCluster(options);
  const live = await initialise(cluster, { shares, threshold });
  if (folder !== undefined) await keepSeed(folder, cluster, { shares: live.shares, rootToken: live.rootToken });
  return live;
}

/** Gives Vault the audit device that OpenBao has in its configuration: each peer writes to its own `auditFile`. */
export async function enableAudit({ cluster, rootToken: token }: LiveCluster): Promise<void> {
  if (cluster.flavour !== 'vault') return;
  const body = { type: 'file', options: { file_path: PEER_FILES.audit } };
  const reply = await callPeer(cluster, (await leaderIndex(cluster)) ?? 0, 'PUT', 'sys/audit/main', { token, body });
  if (reply.status !== 204) throw new Error(`enabling the audit device answered ${JSON.stringify(reply.body)}`);
}

/** Has a peer join at once, which by itself would ask the others every 2 s. */
async function letJoin(cluster: ThrowawayCluster, index: number): Promise<void> {
  const body = { leader_api_addr: peerOf(cluster, 0).address, leader_ca_cert: await readFile(cluster.caFile, 'utf8') };
  await callPeer(cluster, index, 'POST', 'sys/storage/raft/join', { body });
}

/**
 * One cluster for all tests of a file or `describe`: call it there, and the function that it returns inside tests.
 * Tests that change the cluster put it back (`reseal`, `unsealAll`, `restoreData`).
 */
export function sharedCluster(options: InitOptions = {}): () => LiveCluster {
  let live: LiveCluster | undefined;
  beforeAll(async () => {
    live = await initialisedCluster(options);
  });
  return () => {
    if (live === undefined) throw new Error('the shared cluster exists only while tests run');
    return live;
  };
}

/** A request to one peer. */
export function callPeer(
  cluster: ThrowawayCluster,
  index: number,
  method: string,
  path: string,
  options?: HttpOptions,
): Promise<HttpReply> {
  return call({ address: peerOf(cluster, index).address, caFile: cluster.caFile }, method, path, options);
}

/**
 * Initialises the first peer, which is sealed then. The others say that they are initialised only after it was
 * unsealed: before, nobody answers their request to join (both servers).
 */
export async function initialise(
  cluster: ThrowawayCluster,
  { shares = 3, threshold = 2 }: { readonly shares?: number; readonly threshold?: number } = {},
): Promise<LiveCluster> {
  const body = { secret_shares: shares, secret_threshold: threshold };
  const reply = await callPeer(cluster, 0, 'PUT', 'sys/init', { body });
  if (reply.status !== 200) throw new Error(`init answered ${reply.status}`);
  const { keys, root_token: rootToken } = reply.body as { keys: string[]; root_token: string };
  return { cluster, shares: keys, threshold, rootToken };
}

/** Unseals the peers that run and are sealed, and waits until all of them are unsealed and one leads. */
export async function unsealAll(live: LiveCluster): Promise<void> {
  await Promise.all(
    live.cluster.peers.map(async (peer, index) => {
      if (peer.pid !== undefined) await unsealPeer(live, index);
    }),
  );
  await waitForAll(live.cluster, 'is unsealed', (status) => status['sealed'] === false);
  await waitUntil('there is a leader', () => leaderIndex(live.cluster));
}

/** Gives one peer, once it is initialised, a threshold of shares. It may be unsealed only seconds later, when it has to join first. */
export async function unsealPeer({ cluster, shares, threshold }: LiveCluster, index: number): Promise<void> {
  const status = await waitUntil(`peer ${index} is initialised`, async () => {
    const reply = await callPeer(cluster, index, 'GET', 'sys/seal-status');
    return at(reply.body, 'initialized') === true && reply;
  });
  if (at(status.body, 'sealed') === false) return;
  if (Number(at(status.body, 'progress')) > 0)
    await callPeer(cluster, index, 'PUT', 'sys/unseal', { body: { reset: true } });
  for (const key of shares.slice(0, threshold)) {
    const reply = await callPeer(cluster, index, 'PUT', 'sys/unseal', { body: { key } });
    if (reply.status !== 200) throw new Error(`unseal answered ${reply.status}`);
  }
}

/** Restarts every peer: all are sealed then, and no attempt is under way. */
export async function reseal({ cluster }: LiveCluster): Promise<void> {
  await cluster.stop();
  await startAll(cluster);
  await waitForAll(cluster, 'is initialised', (status) => status['initialized'] === true);
}

/** Waits until every peer is a voter (the cluster then survives the loss of one). Hastens it where it can. */
export async function waitForVoters({ cluster, rootToken }: LiveCluster): Promise<void> {
  const path = 'sys/storage/raft/autopilot';
  const leader = async () => (await leaderIndex(cluster)) ?? 0;
  const body = { server_stabilization_time: '1s' };
  await callPeer(cluster, await leader(), 'POST', `${path}/configuration`, { token: rootToken, body });
  await waitUntil('every peer is a voter', async () => {
    const state = await callPeer(cluster, await leader(), 'GET', `${path}/state`, { token: rootToken });
    const voters = at(state.body, 'data', 'voters', 'length');
    return voters === cluster.peers.length && at(state.body, 'data', 'healthy') === true;
  });
}

/** The peer that leads, counted from 0; undefined while none does. */
export async function leaderIndex(cluster: ThrowawayCluster): Promise<number | undefined> {
  for (const [index, peer] of cluster.peers.entries()) {
    if (peer.pid === undefined) continue;
    const reply = await callPeer(cluster, index, 'GET', 'sys/leader').catch(() => undefined);
    // A peer answers so already before it can serve: `active_time` is the zero time until then.
    if (at(reply?.body, 'is_self') === true && !String(at(reply?.body, 'active_time')).startsWith('0001')) return index;
  }
  return undefined;
}

/** Waits until `sys/seal-status` of every running peer satisfies `condition`. */
export async function waitForAll(
  cluster: ThrowawayCluster,
  what: string,
  condition: (status: Readonly<Record<string, unknown>>) => boolean,
): Promise<void> {
  await Promise.all(
    cluster.peers.map(async (peer, index) => {
      if (peer.pid === undefined) return;
      await waitUntil(`${peer.name} ${what}`, async () =>
        condition((await callPeer(cluster, index, 'GET', 'sys/seal-status')).body as Record<string, unknown>),
      );
    }),
  );
}

/** Stops all peers and copies their data aside under `name`; they stay stopped. */
export async function copyData(cluster: ThrowawayCluster, name: string): Promise<void> {
  await cluster.stop('SIGTERM');
  await Promise.all(
    cluster.peers.map((peer) => cp(peer.dataFolder, join(peer.folder, `data-${name}`), { recursive: true })),
  );
}

/** Stops all peers, puts back what `copyData` copied, and starts them (sealed, if they were ever initialised). */
export async function restoreData(cluster: ThrowawayCluster, name: string): Promise<void> {
  await cluster.stop();
  await Promise.all(
    cluster.peers.map(async (peer) => {
      await rm(peer.dataFolder, { recursive: true, force: true });
      await cp(join(peer.folder, `data-${name}`), peer.dataFolder, { recursive: true });
    }),
  );
  await startAll(cluster);
}

/** Stops all peers, deletes their data and starts them: uninitialised, with the same ports and certificates. */
export async function startOver(cluster: ThrowawayCluster): Promise<void> {
  await cluster.stop();
  await Promise.all(cluster.peers.map((_, index) => cluster.wipe(index)));
  // As when it was made: the first is to be initialised, and looks for no other until then.
  const config = join(peerOf(cluster, 0).folder, 'server.hcl');
  const text = await readFile(config, 'utf8');
  await writeFile(config, text.replaceAll(/ {2}retry_join \{[^}]*\}\n/g, ''));
  await startAll(cluster);
  await writeFile(config, text);
}

/** Starts the peers that do not run. */
export async function startAll(cluster: ThrowawayCluster): Promise<void> {
  await Promise.all(
    cluster.peers.map(async (peer, index) => {
      if (peer.pid === undefined) await cluster.start(index);
    }),
  );
}

function peerOf(cluster: ThrowawayCluster, index: number): ThrowawayCluster['peers'][number] {
  const peer = cluster.peers[index];
  if (peer === undefined) throw new Error(`the cluster has no peer ${index}`);
  return peer;
}
