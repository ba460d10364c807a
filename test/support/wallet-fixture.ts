import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ed25519 } from '@noble/curves/ed25519.js';
import { beforeAll, expect } from 'vitest';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { callPeer, initialisedCluster, type LiveCluster, temporaryFolder } from './cluster.ts';
import { at, type HttpReply } from './http.ts';
import { mountKv } from './kv.ts';
import { type Ended, errorCode, quorateHere } from './quorate.ts';
import { type NodeName, NODES } from './wallet.ts';

/** Any number of 2-of-2 wallets on one pair of clusters, so that each test can have its own. Commands run in this process. */

type Fields = Readonly<Record<string, unknown>>;
type Environment = Readonly<Record<string, string>>;
export type Clusters = Readonly<Record<NodeName, LiveCluster>>;

export interface Outcome extends Ended {
  readonly code: string | undefined;
  /** Standard output, parsed where the command line has `--format`. */
  readonly json: unknown;
}

export interface WalletSettings {
  readonly wallet?: Fields;
  readonly nodes?: Partial<Readonly<Record<NodeName, Fields>>>;
}

export interface HandedShare extends Fields {
  readonly epoch: number;
  readonly challenge: string;
  /** In base64. */
  readonly share: string;
}

const MAX_ROUNDS = 12;
const SECRET_KEY = ed25519.utils.randomSecretKey();

export const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
/** The default key of the wallets. The tests sign with it in place of an MPC program. */
export const PUBLIC_KEY = toHex(ed25519.getPublicKey(SECRET_KEY));
export const signChallenge = (challenge: string): string =>
  toHex(ed25519.sign(Buffer.from(challenge, 'hex'), SECRET_KEY));

/** Text without its line breaks, which depend on the length of names and paths. */
export const unwrap = (text: string): string => text.replaceAll(/\s+/g, ' ');

export async function succeed<T extends Ended>(running: Promise<T>): Promise<T> {
  const ended = await running;
  expect(ended.status, ended.stdout + ended.stderr).toBe(0);
  return ended;
}

/** Starts two clusters for a test file. @returns a function that creates an enrolled wallet without shares. */
export function walletFactory(): (settings?: WalletSettings) => Promise<WalletFixture> {
  let clusters: Clusters;
  let count = 0;
  beforeAll(async () => {
    const start = async (): Promise<LiveCluster> => {
      const live = await initialisedCluster({ peers: 1 });
      await mountKv(live, 'mpc');
      return live;
    };
    const [north, south] = await Promise.all([start(), start()]);
    clusters = { north, south };
  });
  return async (settings) => {
    count += 1;
    const wallet = new WalletFixture(`wallet${count}`, await temporaryFolder('/dev/shm'), clusters);
    for (const node of NODES) {
      await writeFile(wallet.path(`${node}.token`), clusters[node].rootToken, { mode: 0o600 });
      wallet.keys[node] = await wallet.enroll(node);
    }
    await wallet.configure(settings);
    return wallet;
  };
}

export class WalletFixture {
  readonly name: string;
  /** Holds quorate.yaml, and each node's folder under the node's name. */
  readonly folder: string;
  readonly clusters: Clusters;
  /** The signing keys that `configure` pins. */
  readonly keys: Record<NodeName, string> = { north: '', south: '' };
  /** Variables of every command. */
  env: Environment = {};

  constructor(name: string, folder: string, clusters: Clusters) {
    this.name = name;
    this.folder = folder;
    this.clusters = clusters;
  }

  path(...names: readonly string[]): string {
    return join(this.folder, ...names);
  }

  /** The content of quorate.yaml. Nodes use their cluster's root token, unless the settings give them `auth`. */
  describe({ wallet, nodes }: WalletSettings = {}): object {
    const each = (make: (node: NodeName) => object): object =>
      Object.fromEntries(NODES.map((node) => [node, make(node)]));
    return {
      clusters: each((node) => ({
        ca: this.clusters[node].cluster.caFile,
        auth: { method: 'token-file', file: `${node}.token` },
        peers: [{ name: node, address: this.clusters[node].cluster.peers[0]?.address }],
      })),
      wallets: {
        [this.name]: {
          threshold: 2,
          nodes: each((node) => ({ 'cluster': node, 'signing-key': this.keys[node], ...nodes?.[node] })),
          ...wallet,
        },
      },
    };
  }

  configure(settings?: WalletSettings): Promise<void> {
    return writeFile(this.path('quorate.yaml'), renderYaml(this.describe(settings)));
  }

  /** Configures AppRole logins for the nodes, and runs setup, so that the nodes have only the policies that it writes. */
  async setUp({ wallet = {}, nodes }: WalletSettings = {}): Promise<void> {
    const withRole = (node: NodeName): Fields => ({
      auth: { 'method': 'approle', 'role-id': `${this.name}-${node}`, 'secret-id-file': `${node}.secret-id` },
      role: { 'method': 'approle', 'secret-id-uses': 0, 'secret-id-ttl': '0s' },
      ...nodes?.[node],
    });
    await this.configure({ wallet, nodes: { north: withRole('north'), south: withRole('south') } });
    await succeed(this.operator('setup', '--yes', '--secret-ids', '.'));
  }

  async run(args: readonly string[], env: Environment = {}, cwd = this.folder): Promise<Outcome> {
    const ended = await quorateHere(args, { cwd, env: { ...this.env, ...env } });
    const json: unknown = args.includes('--format') && ended.stdout !== '' ? JSON.parse(ended.stdout) : undefined;
    return { ...ended, code: errorCode(ended), json };
  }

  /** The command line `shares VERB` of a node. */
  words(node: NodeName, verb: string, ...more: readonly string[]): string[] {
    return ['shares', verb, this.name, '--node', node, '--home', this.path(node), ...more];
  }

  on(node: NodeName, verb: string, ...more: readonly string[]): Promise<Outcome> {
    return this.run(this.words(node, verb, ...more, '--format', 'json'));
  }

  operator(verb: string, ...more: readonly string[]): Promise<Outcome> {
    return this.run(['shares', verb, this.name, ...more, '--format', 'json']);
  }

  asRoot(node: NodeName, method: string, path: string, body?: unknown): Promise<HttpReply> {
    const { cluster, rootToken: token } = this.clusters[node];
    return callPeer(cluster, 0, method, path, body === undefined ? { token } : { token, body });
  }

  /** Gives the node an empty folder with a new signing key, as after the loss of its disk. @returns the key. */
  async enroll(node: NodeName): Promise<string> {
    await rm(this.path(node), { recursive: true, force: true });
    await mkdir(this.path(node), { mode: 0o700 });
    const { json } = await succeed(this.operator('enroll', '--home', this.path(node)));
    return String(at(json, 'signingKey'));
  }

  /** Runs `put --from-json` with exactly this document. */
  async putDocument(node: NodeName, document: Fields | string, ...more: readonly string[]): Promise<Outcome> {
    const file = this.path(`${node}.input`);
    await writeFile(file, typeof document === 'string' ? document : JSON.stringify(document), { mode: 0o600 });
    return this.on(node, 'put', '--from-json', '--share-file', file, ...more).finally(() => rm(file));
  }

  /** Stages a share of a scheme that quorate cannot check. */
  put(node: NodeName, fields: Fields = {}, ...more: readonly string[]): Promise<Outcome> {
    const share = randomBytes(48).toString('base64');
    const document = { share, scheme: 'opaque', index: NODES.indexOf(node) + 1, commitment: [PUBLIC_KEY], ...fields };
    return this.putDocument(node, document, ...more);
  }

  /** Lets the operator and the nodes take turns until the wallet is settled, or no node has a step left. @returns the wallet's status. */
  async settle(): Promise<Outcome> {
    for (let round = 0; round < MAX_ROUNDS; round += 1) {
      const status = await this.operator('refresh');
      if (round > 0 && status.status === 0) return status;
      const steps = await Promise.all(NODES.map((node) => this.on(node, 'refresh')));
      if (steps.every(({ json }) => at(json, 'did', 0) === undefined)) return status;
    }
    throw new Error(`the nodes of ${this.name} still take steps after ${MAX_ROUNDS} rounds`);
  }

  /** Stages random shares on both nodes, and settles. @returns the shares in base64. */
  async commit(fields: Fields = {}, bytes = 48): Promise<Record<NodeName, string>> {
    const shares = { north: randomBytes(bytes).toString('base64'), south: randomBytes(bytes).toString('base64') };
    const [staged] = await Promise.all(
      NODES.map((node) => succeed(this.put(node, { ...fields, share: shares[node] }))),
    );
    expect((await this.settle()).json).toMatchObject({ committed: at(staged?.json, 'epoch') });
    return shares;
  }

  async boot(node: NodeName): Promise<Outcome & { readonly shares: readonly HandedShare[] }> {
    const file = join(await temporaryFolder('/dev/shm'), 'shares.json');
    const home = ['--node', node, '--home', this.path(node)];
    const outcome = await this.run(['node', 'boot', this.name, ...home, '--wait', '0', '--output', file]);
    if (outcome.status !== 0) return { ...outcome, shares: [] };
    const { shares } = JSON.parse(await readFile(file, 'utf8')) as { shares: HandedShare[] };
    return { ...outcome, shares };
  }

  /** The share of the committed epoch, as a boot hands it over. */
  async bootShare(node: NodeName): Promise<HandedShare> {
    return (await succeed(this.boot(node))).shares[0] as HandedShare;
  }

  /** Boots both nodes, confirms the committed epoch with a test signature, and settles. */
  async confirm(): Promise<Outcome> {
    for (const node of NODES) {
      await succeed(this.on(node, 'confirm', '--signature', signChallenge((await this.bootShare(node)).challenge)));
    }
    return this.settle();
  }

  /** The epochs whose key is in the node's folder. */
  async heldEpochs(node: NodeName): Promise<number[]> {
    const names = await readdir(this.path(node));
    return names.flatMap((name) => /\.epoch-(\d+)\.key$/.exec(name)?.slice(1).map(Number) ?? []).sort((a, b) => a - b);
  }

  loseEpochKey(node: NodeName, epoch: number): Promise<void> {
    return rm(this.path(node, `${this.name}.epoch-${epoch}.key`));
  }

  /** Deletes the wallet's entries in a node's store, with all their versions. */
  async loseStore(node: NodeName): Promise<void> {
    for (const entry of ['envelopes', 'statements']) {
      await this.asRoot(node, 'DELETE', `mpc/metadata/${this.name}/${entry}`);
    }
  }
}

/** The codes of a status's advice. */
export function adviceCodes({ json }: Outcome): string[] {
  return (at(json, 'advice') as { code: string }[]).map(({ code }) => code);
}

/** The texts of the findings of `shares verify` that have this verdict. */
export function findingTexts({ json }: Outcome, verdict: string): string[] {
  const findings = at(json, 'findings') as { verdict: string; text: string }[];
  return findings.filter((one) => one.verdict === verdict).map(({ text }) => text);
}
