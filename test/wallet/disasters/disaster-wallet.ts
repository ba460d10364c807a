import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseDocument } from 'yaml';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import type { WalletStatus } from '../../../src/wallet/shares/status.ts';
import type { WalletLossTolerance } from '../../../src/wallet/shares/share-loss-tolerance.ts';
import { type LiveCluster, temporaryFolder } from '../../support/cluster.ts';
import { type Ended, quorate, type Running, startQuorate } from '../../support/quorate.ts';
import { type SoftHsm, softHsm } from '../../support/softhsm.ts';
import { runProgram } from '../library/run-program.ts';
import {
  encodeMessage,
  keygenArgv,
  type Library,
  refreshArgv,
  reshareArgv,
  signArgv,
  verifySignature,
} from '../programs/driver.ts';
import { type AnyNodeName, CUSTODIANS, type NodeName, NODES, type Site } from './site.ts';

export interface WalletOptions {
  /** North gets a dedicated cluster, which the disaster may roll back or destroy. */
  readonly dedicatedCluster?: boolean;
  /** North keeps its keys in SoftHSM. */
  readonly hsm?: boolean;
  readonly withoutBackups?: boolean;
  /** The entry in quorate.yaml is a keyring, for which no key is generated here. */
  readonly keyring?: boolean;
}

export type PerNode<T> = Readonly<Record<NodeName, T>>;

/** Only a command that hangs waits this long. */
const TIMEOUT_SECONDS = 180;
export const WAIT = ['--wait', String(TIMEOUT_SECONDS)];
const PIN = '1234';

export async function onAllNodes<T>(work: (node: NodeName) => Promise<T>): Promise<PerNode<T>> {
  const [north, south] = await Promise.all([work('north'), work('south')]);
  return { north, south };
}

export function assertDone(ended: Ended): Ended {
  assert.equal(ended.status, 0, `a command exited with ${ended.status}: ${ended.stdout}${ended.stderr}`);
  return ended;
}

/** A wallet that starts as 2-of-2, and its operators. */
export class PlayedWallet {
  readonly name = `w${randomUUID().slice(0, 8)}`;
  readonly site: Site;
  readonly library: Library;
  readonly folder: string;
  readonly clusters: Record<NodeName, LiveCluster>;
  readonly hsm: SoftHsm | undefined;
  /** The nodes that hold the wallet's shares. The last two of them sign. */
  members: readonly AnyNodeName[] = NODES;
  #westCluster: LiveCluster | undefined;
  /** The public key as the MPC program printed it in the key generation. quorate has no say in it. */
  #publicKey = '';

  private constructor(site: Site, library: Library, folder: string, north: LiveCluster, hsm: SoftHsm | undefined) {
    this.site = site;
    this.library = library;
    this.folder = folder;
    this.clusters = { ...site.clusters, north };
    this.hsm = hsm;
  }

  /** Enrolls and sets up both nodes, and generates the key: epoch 1 is committed and backed up. */
  static async create(site: Site, library: Library, options: WalletOptions): Promise<PlayedWallet> {
    const north = options.dedicatedCluster === true ? await site.startCluster() : site.clusters.north;
    const hsm = options.hsm === true ? await softHsm() : undefined;
    const wallet = new PlayedWallet(site, library, await temporaryFolder(), north, hsm);
    await writeFile(wallet.path('pin'), PIN, { mode: 0o600 });
    const token = hsm === undefined ? [] : await wallet.addToken('first');
    const keys = await onAllNodes((node) => wallet.enroll(node, node === 'north' ? token : []));
    await wallet.#writeConfig(keys, options);
    await wallet.setUp();
    if (options.keyring !== true) await wallet.#generateKey();
    return wallet;
  }

  path(...parts: readonly string[]): string {
    return join(this.folder, ...parts);
  }

  #options(): { readonly cwd: string; readonly env: Record<string, string> } {
    const env = { GNUPGHOME: this.site.gnupg, QUORATE_PIN_FILE: this.path('pin'), ...this.hsm?.env };
    return { cwd: this.folder, env };
  }

  /** Starts any command as a process. */
  start(...words: readonly string[]): Running {
    return startQuorate(words, this.#options());
  }

  /** `quorate` saves most start-ups by running the CLI in this process. gpg and SoftHSM need a process's environment. */
  #run(verb: string, args: readonly string[], input?: string | Uint8Array): Promise<Ended> {
    const words = ['shares', verb, this.name, ...args];
    const options = { ...this.#options(), ...omitUndefined({ input }) };
    const needsProcess = verb === 'restore' || (this.hsm !== undefined && args.includes('north'));
    return needsProcess ? startQuorate(words, options).ended : quorate(words, options);
  }

  /** Runs `quorate shares VERB` as an operator. */
  operator(verb: string, ...args: readonly string[]): Promise<Ended> {
    return this.#run(verb, args);
  }

  /** Runs `quorate shares VERB` on a node. */
  on(node: AnyNodeName, verb: string, args: readonly string[] = [], input?: string | Uint8Array): Promise<Ended> {
    return this.#run(verb, ['--node', node, '--home', node, ...args], input);
  }

  boot(node: AnyNodeName, program: readonly string[] = ['true']): Running {
    const args = [this.name, '--node', node, '--home', node, '--wait', '0'];
    return this.start('node', 'boot', ...args, '--exec', '--', ...program);
  }

  async status(): Promise<WalletStatus & { readonly survival: readonly WalletLossTolerance[] }> {
    const { stdout } = assertDone(await this.operator('status', '--format', 'json'));
    return JSON.parse(stdout) as WalletStatus & { survival: WalletLossTolerance[] };
  }

  /** @returns the arguments with which `enroll` uses the new token. */
  async addToken(label: string): Promise<string[]> {
    assert.ok(this.hsm);
    await this.hsm.addToken(label, { pin: PIN });
    return ['--module', this.hsm.module, '--token', label];
  }

  /** @returns the node's public signing key. */
  async enroll(node: AnyNodeName, args: readonly string[] = []): Promise<string> {
    const { stdout } = assertDone(await this.operator('enroll', '--home', node, ...args, '--format', 'json'));
    return (JSON.parse(stdout) as { signingKey: string }).signingKey;
  }

  async setUp(...args: readonly string[]): Promise<void> {
    assertDone(await this.site.inTurn(() => this.operator('setup', '--yes', '--secret-ids', '.', ...args)));
  }

  /** Edits quorate.yaml as an operator would for a node's new cluster. */
  async replaceCluster(node: NodeName, next: LiveCluster): Promise<void> {
    const [before, after] = [describeCluster(node, this.clusters[node]), describeCluster(node, next)];
    const text = await readFile(this.path('quorate.yaml'), 'utf8');
    const changed = text.replace(before.ca, after.ca).replace(before.peers[0].address, after.peers[0].address);
    await writeFile(this.path('quorate.yaml'), changed);
    await writeFile(this.path(`${node}.token`), next.rootToken);
    this.clusters[node] = next;
  }

  /** Gives west a cluster, a signing key and an entry in quorate.yaml. */
  async addWest(): Promise<void> {
    this.#westCluster = await this.site.startCluster();
    const config = parseDocument(await readFile(this.path('quorate.yaml'), 'utf8'));
    config.setIn(['clusters', 'west'], await this.#prepareCluster('west', this.#westCluster));
    config.setIn(
      ['wallets', this.name, 'nodes', 'west'],
      await this.#prepareNode('west', await this.enroll('west'), true),
    );
    await writeFile(this.path('quorate.yaml'), config.toString());
  }

  /** Stops the clusters that only this wallet uses. */
  async close(): Promise<void> {
    await this.#westCluster?.cluster.stop();
    if (this.clusters.north !== this.site.clusters.north) await this.clusters.north.cluster.stop();
  }

  async #writeConfig(keys: PerNode<string>, { withoutBackups, keyring }: WalletOptions): Promise<void> {
    const clusters = await onAllNodes((node) => this.#prepareCluster(node, this.clusters[node]));
    const nodes = await onAllNodes((node) => this.#prepareNode(node, keys[node], withoutBackups !== true));
    const wallets = { [this.name]: { ...(keyring === true && { kind: 'keyring' }), threshold: 2, nodes } };
    await writeFile(this.path('quorate.yaml'), renderYaml({ clusters, wallets }));
  }

  async #prepareCluster(node: AnyNodeName, cluster: LiveCluster): Promise<object> {
    await writeFile(this.path(`${node}.token`), cluster.rootToken, { mode: 0o600 });
    return describeCluster(node, cluster);
  }

  async #prepareNode(node: AnyNodeName, key: string, hasBackup: boolean): Promise<object> {
    const folder = this.path('backups', node);
    await mkdir(folder, { recursive: true, mode: 0o700 });
    const custodians = this.site.custodians.filter(({ name }) => CUSTODIANS[node].includes(name));
    return {
      'cluster': node,
      'signing-key': key,
      'auth': { 'method': 'approle', 'role-id': `${this.name}-${node}`, 'secret-id-file': `${node}.secret-id` },
      'role': { 'method': 'approle', 'secret-id-uses': 0 },
      ...(hasBackup && { backup: { threshold: 2, custodians, copies: [{ folder, region: 'archive' }] } }),
    };
  }

  newRun(): { readonly mailbox: string; readonly timeoutSeconds: number } {
    return { mailbox: this.path(`mailbox-${randomUUID()}`), timeoutSeconds: TIMEOUT_SECONDS };
  }

  async #generateKey(): Promise<void> {
    const run = { ...this.newRun(), nodes: NODES, threshold: 2 };
    const documents = await onAllNodes(
      async (node) => assertDone(await runProgram(keygenArgv(this.library, { ...run, node }))).stdout,
    );
    [this.#publicKey] = (JSON.parse(documents.north) as { commitment: [string] }).commitment;
    await this.commit((node) => this.on(node, 'put', ['--from-json', ...WAIT], documents[node]));
  }

  /** Boots nodes into the MPC program. When one fails, the others are stopped so that they do not wait for it. */
  #runNodes(nodes: readonly AnyNodeName[], program: readonly string[]): Promise<Ended[]> {
    const running = nodes.map((node) => this.boot(node, program));
    return Promise.all(
      running.map(async (one) => {
        const ended = await one.ended;
        if (ended.status !== 0) for (const { child } of running) child.kill('SIGKILL');
        return ended;
      }),
    );
  }

  /** Runs the MPC program's refresh, and returns the share documents without storing them. */
  async runRefreshProtocol(): Promise<PerNode<string>> {
    const ended = await this.#runNodes(NODES, refreshArgv(this.library, this.newRun()));
    const [north = '', south = ''] = ended.map((one) => assertDone(one).stdout);
    return { north, south };
  }

  /** Runs the FROST program's resharing to `members`, and returns the share documents without storing them. */
  async runReshareProtocol(dealers: readonly AnyNodeName[]): Promise<ReadonlyMap<AnyNodeName, string>> {
    const run = { ...this.newRun(), dealers, nodes: this.members, threshold: 2 };
    const documents = [...new Set([...dealers, ...this.members])].map(async (node) => {
      const ended = dealers.includes(node)
        ? this.boot(node, reshareArgv(run)).ended
        : runProgram(reshareArgv({ ...run, joining: { node, publicKey: this.#publicKey } }));
      return [node, assertDone(await ended).stdout] as const;
    });
    return new Map(await Promise.all(documents));
  }

  /** Runs a command that stages the next epoch on both nodes, while an operator copies their statements. */
  async commit(stage: (node: NodeName) => Promise<Ended>): Promise<void> {
    await this.#withOperator(stage, '--next');
  }

  /** Lets the nodes and an operator take all steps that are open. */
  async settle(): Promise<void> {
    await this.#withOperator((node) => this.on(node, 'refresh', WAIT));
  }

  async #withOperator(command: (node: NodeName) => Promise<Ended>, ...args: readonly string[]): Promise<void> {
    const operator = this.operator('refresh', ...args, ...WAIT).then(assertDone);
    await Promise.all([operator, onAllNodes((node) => command(node).then(assertDone))]);
  }

  /** Confirms the committed epoch, and retires the earlier ones. FROST nodes have already done so by themselves. */
  async confirm(): Promise<void> {
    if (this.library === 'frost') return;
    const signature = await this.sign('challenge');
    assert.ok(signature, 'the new shares did not sign their challenge');
    // An operator who starts before the first confirmation finds nothing to wait for.
    await onAllNodes((node) => this.on(node, 'confirm', ['--signature', signature]).then(assertDone));
    await this.settle();
  }

  /** Refreshes the shares without any fault, up to the retirement of the old ones. */
  async refresh(): Promise<void> {
    const documents = await this.runRefreshProtocol();
    await this.commit((node) => this.on(node, 'put', ['--from-json', ...WAIT], documents[node]));
    await this.confirm();
  }

  /** @returns the folder of the node's backup of an epoch, if there is one. */
  async findBackup(node: AnyNodeName, epoch: number): Promise<string | undefined> {
    const name = (await readdir(this.path('backups', node))).find((one) => one.includes(`-epoch-${epoch}-`));
    return name && this.path('backups', node, name);
  }

  /** Runs `shares restore` with two of the node's three custodians. */
  async restore(node: NodeName, epoch: number, ...args: readonly string[]): Promise<Ended> {
    const backup = await this.findBackup(node, epoch);
    assert.ok(backup, `${node} has no backup of epoch ${epoch}`);
    return this.on(node, 'restore', ['--backup', backup, ...listPieceOptions(node, backup), ...args]);
  }

  /** @returns the signature in hexadecimal, or undefined if a node failed. */
  async sign(message: string): Promise<string | undefined> {
    const signers = this.members.slice(-2);
    const ended = await this.#runNodes(signers, signArgv(this.library, message, { ...this.newRun(), signers }));
    return ended.every(({ status }) => status === 0) ? ended[0]?.stdout.trim() : undefined;
  }

  /** A recovery is complete when the new epoch is backed up, and no earlier one is kept. */
  async assertHealthy(): Promise<void> {
    const { settled, kept } = await this.status();
    assert.deepEqual({ settled, kept }, { settled: true, kept: undefined });
    assertDone(await this.operator('verify'));
    await Promise.all(this.members.map((node) => this.on(node, 'verify').then(assertDone)));
  }

  /** Whether the nodes sign a new message so that OpenSSL accepts it under the public key of the key generation. */
  async canSign(): Promise<boolean> {
    const text = `payment ${randomUUID()}`;
    const signature = await this.sign(encodeMessage(this.library, text));
    return signature !== undefined && verifySignature(this.library, this.#publicKey, text, signature);
  }
}

/** Returns the options that submit the pieces of two of the node's three custodians. */
export function listPieceOptions(node: NodeName, backup: string): string[] {
  return CUSTODIANS[node].slice(1).flatMap((name) => ['--share-file', join(backup, 'pieces', `${name}.pgp`)]);
}

function describeCluster(node: AnyNodeName, { cluster }: LiveCluster) {
  return {
    ca: cluster.caFile,
    auth: { method: 'token-file', file: `${node}.token` },
    peers: [{ name: node, address: cluster.peers[0]?.address ?? '' }] as const,
  };
}
