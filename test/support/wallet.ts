import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll } from 'vitest';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import type { PublishedShareStatusStatement } from '../../src/wallet/shares/share-version-state.ts';
import type { PeerSession } from '../../src/vault/cluster/peer.ts';
import { callPeer, initialisedCluster, type LiveCluster, temporaryFolder } from './cluster.ts';
import { at, type HttpReply } from './http.ts';
import { type Ended, quorate, quorateHere } from './quorate.ts';
import { sessionAt } from './session.ts';

/** Two nodes of one wallet on two real clusters, and the folder in which operators and nodes run `quorate`. */

export const NODES = ['north', 'south'] as const;
export type NodeName = (typeof NODES)[number];

interface JsonEnded extends Ended {
  readonly value: Readonly<Record<string, unknown>>;
}

export interface TestWallet {
  readonly folder: string;
  readonly clusters: Readonly<Record<NodeName, LiveCluster>>;
  /** The part of quorate.yaml that describes a node, to be changed with `describe`. */
  readonly keys: Readonly<Record<NodeName, string>>;
  readonly run: (args: readonly string[], input?: string) => Promise<Ended>;
  /** `--format json`, parsed. */
  readonly json: (args: readonly string[], input?: string) => Promise<JsonEnded>;
  /** Writes quorate.yaml; `more` goes into the wallet, each node or each cluster. */
  readonly describe: (more?: WalletChanges) => Promise<void>;
  /** A login as root at each node's cluster, in this process. */
  readonly root: Readonly<Record<NodeName, PeerSession>>;
  /** A request as root. */
  readonly asRoot: (node: NodeName, method: string, path: string, body?: unknown) => Promise<HttpReply>;
  /** A secret id for the node's role `treasury-NODE`, in the file that its description names. */
  readonly giveSecretId: (node: NodeName, role?: string) => Promise<void>;
}

interface WalletChanges {
  readonly wallet?: Readonly<Record<string, unknown>>;
  readonly nodes?: Partial<Readonly<Record<NodeName, Readonly<Record<string, unknown>>>>>;
  readonly clusters?: Partial<Readonly<Record<NodeName, Readonly<Record<string, unknown>>>>>;
}

/** The list in a reply with a wallet's `statements`. */
export function statementsIn(body: unknown): readonly PublishedShareStatusStatement[] {
  return JSON.parse(String(at(body, 'data', 'data', 'statements'))) as PublishedShareStatusStatement[];
}

/** The words that say which node a command runs on. */
export function asNode(folder: string, name: NodeName): string[] {
  return ['--node', name, '--home', join(folder, name)];
}

/** Two clusters of a peer each, and a wallet whose nodes log in by AppRole; nothing is set up on the servers. */
export async function layWallet(): Promise<TestWallet> {
  const folder = await temporaryFolder();
  const [north, south] = await Promise.all([initialisedCluster({ peers: 1 }), initialisedCluster({ peers: 1 })]);
  const clusters = { north, south };
  const run: TestWallet['run'] = (args, input) =>
    quorate(args, { cwd: folder, launcher: true, ...omitUndefined({ input }) });
  const json: TestWallet['json'] = async (args, input) => {
    const words = [...args, '--format', 'json'];
    const ended = await (input === undefined ? quorateHere(words, { cwd: folder }) : run(words, input));
    return { ...ended, value: JSON.parse(ended.stdout === '' ? '{}' : ended.stdout) as Record<string, unknown> };
  };
  const keys: Record<NodeName, string> = { north: '', south: '' };
  for (const name of NODES) {
    await mkdir(join(folder, name), { mode: 0o700 });
    await writeFile(join(folder, `${name}.token`), clusters[name].rootToken, { mode: 0o600 });
    const { value, stderr } = await json(['shares', 'enroll', 'treasury', '--home', join(folder, name)]);
    if (typeof value['signingKey'] !== 'string') throw new Error(stderr);
    keys[name] = value['signingKey'];
  }
  const asRoot: TestWallet['asRoot'] = (node, method, path, body) => {
    const { cluster, rootToken } = clusters[node];
    return callPeer(cluster, 0, method, path, { token: rootToken, ...omitUndefined({ body }) });
  };
  const wallet: TestWallet = {
    folder,
    clusters,
    keys,
    run,
    json,
    root: { north: sessionAt(north), south: sessionAt(south) },
    asRoot,
    describe: (more = {}) => writeFile(join(folder, 'quorate.yaml'), renderYaml(described(clusters, keys, more))),
    giveSecretId: async (node, role = `treasury-${node}`) => {
      const { body } = await asRoot(node, 'POST', `auth/approle/role/${role}/secret-id`, {});
      await writeFile(join(folder, `${node}.secret-id`), String(at(body, 'data', 'secret_id')), { mode: 0o600 });
    },
  };
  await wallet.describe();
  return wallet;
}

/** A node's share. It ends as a line does, as the bytes of a share can: none of them may be lost. */
export const shareOf = (name: NodeName, epoch: number): string => `${name} ${epoch}\r\n`;

/** The words that stage a node's share of an epoch, from a file. */
export async function putWords({ folder }: TestWallet, name: NodeName, epoch: number): Promise<string[]> {
  const file = join(folder, `${name}.share`);
  await writeFile(file, shareOf(name, epoch), { mode: 0o600 });
  const index = (NODES.indexOf(name) + 1).toString();
  const what = ['--epoch', epoch.toString(), '--scheme', 'cggmp21', '--index', index, '--share-file', file];
  return ['shares', 'put', 'treasury', ...asNode(folder, name), ...what];
}

/** Brings both nodes to an epoch, until it is settled. */
export async function moveTo(wallet: TestWallet, epoch: number): Promise<void> {
  for (const name of NODES) {
    const { status, stderr } = await wallet.json(await putWords(wallet, name, epoch));
    if (status !== 0) throw new Error(stderr);
  }
  for (let round = 0; round < 4; round += 1) {
    const { status } = await wallet.json(['shares', 'refresh', 'treasury']);
    if (status === 0 && round > 0) return;
    for (const name of NODES) await wallet.json(['shares', 'refresh', 'treasury', ...asNode(wallet.folder, name)]);
  }
  throw new Error(`epoch ${epoch} is not settled`);
}

/** The options of `shares confirm` for shares that cannot sign, as those of `shareOf` cannot. */
export function decisionWords(epoch: number): string[] {
  return ['--without-evidence', '--epoch', epoch.toString(), '--as', 'Ann', '--reason', 'test shares'];
}

/**
 * Runs `node boot` with these words in this process, with `handed` what it would give the program.
 * For what only a program shows, run one with `--exec`.
 */
export async function bootHere(
  words: readonly string[],
  cwd: string,
  env: Readonly<Record<string, string>> = {},
): Promise<Ended & { readonly handed: string }> {
  const file = join(await temporaryFolder('/dev/shm'), 'shares.json');
  const ended = await quorateHere(['node', 'boot', 'treasury', ...words, '--output', file], { cwd, env });
  return { ...ended, handed: ended.status === 0 ? await readFile(file, 'utf8') : '' };
}

/** All that `node boot` needs to know of a node, in place of a quorate.yaml; what is undefined in `change` is left out. */
export function bootWords(
  { folder, keys, clusters }: TestWallet,
  name: NodeName,
  change: Readonly<Record<string, string | undefined>> = {},
): string[] {
  const { peers, caFile } = clusters[name].cluster;
  const all: Record<string, string | undefined> = {
    node: name,
    home: join(folder, name),
    threshold: '2',
    address: peers[0]?.address ?? '',
    ca: caFile,
    login: `approle,role-id=${name}-role-id,secret-id-file=${join(folder, `${name}.secret-id`)}`,
    wait: '0',
    ...change,
  };
  return [
    ...Object.entries(all).flatMap(([option, value]) => (value === undefined ? [] : [`--${option}`, value])),
    ...NODES.flatMap((node) => ['--signing-key', `${node}=${keys[node]}`]),
  ];
}

/** The shares that a boot handed over, as `epoch: share`. */
export function handedOver(json: string): string[] {
  const { shares } = JSON.parse(json) as { readonly shares: readonly { epoch: number; share: string }[] };
  return shares.map(({ epoch, share }) => `${epoch}: ${Buffer.from(share, 'base64').toString()}`);
}

/** One for all tests of a file. */
export function sharedWallet(): () => TestWallet {
  let wallet: TestWallet | undefined;
  beforeAll(async () => {
    wallet = await layWallet();
  });
  return () => {
    if (wallet === undefined) throw new Error('the shared wallet exists only while tests run');
    return wallet;
  };
}

function described(
  clusters: Readonly<Record<NodeName, LiveCluster>>,
  keys: Readonly<Record<NodeName, string>>,
  { wallet, nodes, clusters: changed }: WalletChanges,
): unknown {
  const each = (make: (name: NodeName) => unknown): Record<string, unknown> =>
    Object.fromEntries(NODES.map((name) => [name, make(name)]));
  return {
    clusters: each((name) => ({
      ca: clusters[name].cluster.caFile,
      auth: { method: 'token-file', file: `${name}.token` },
      peers: [{ name, address: clusters[name].cluster.peers[0]?.address ?? '' }],
      ...changed?.[name],
    })),
    wallets: {
      treasury: {
        threshold: 2,
        nodes: each((name) => ({
          'cluster': name,
          'signing-key': keys[name],
          'network': ['127.0.0.0/8'],
          'auth': { 'method': 'approle', 'role-id': `${name}-role-id`, 'secret-id-file': `${name}.secret-id` },
          'role': { 'method': 'approle', 'secret-id-uses': 0 },
          ...nodes?.[name],
        })),
        ...wallet,
      },
    },
  };
}
