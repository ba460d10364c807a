import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import type { WalletStatus } from '../../../src/wallet/shares/status.ts';
import type { WalletLossTolerance } from '../../../src/wallet/shares/share-loss-tolerance.ts';
import { type LiveCluster, temporaryFolder } from '../../support/cluster.ts';
import { type Ended, quorate, type Running, startQuorate } from '../../support/quorate.ts';
import { type SoftHsm, softHsm } from '../../support/softhsm.ts';
import { runProgram } from '../library/run-program.ts';
import { encodeMessage, keygenArgv, type Library, refreshArgv, signArgv, verifySignature } from '../programs/driver.ts';
import { CUSTODIANS, type NodeName, NODES, type Site } from './site.ts';

export interface WalletOptions {
  /** North gets a dedicated cluster, which the disaster may roll back or destroy. */
  readonly dedicatedCluster?: boolean;
  /** North keeps its keys in SoftHSM. */
  readonly hsm?: boolean;
  readonly withoutBackups?: boolean;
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

/** A 2-of-2 wallet and its operators. */
export class PlayedWallet {
  readonly name = `w${randomUUID().slice(0, 8)}`;
  readonly site: Site;
  readonly library: Library;
  readonly folder: string;
  readonly clusters: Record<NodeName, LiveCluster>;
  readonly hsm: SoftHsm | undefined;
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
    await wallet.#writeConfig(keys, options.withoutBackups !== true);
    await wallet.setUp();
    await wallet.#generateKey();
    return wallet;
  }

  path(...parts: readonly string[]): string {
    return join(this.folder, ...parts);
  }

  #options(): { readonly cwd: string; readonly env: Record<string, string> } {
    const env = { GNUPGHOME: this.site.gnupg, QUORATE_PIN_FILE: this.path('pin'), ...this.hsm?.env };
    return { cwd: this.folder, env };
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
  on(node: NodeName, verb: string, args: readonly string[] = [], input?: string | Uint8Array): Promise<Ended> {
    return this.#run(verb, ['--node', node, '--home', node, ...args], input);
  }

  boot(node: NodeName, program: readonly string[] = ['true']): Running {
    const args = [this.name, '--node', node, '--home', node, '--wait', '0'];
    return startQuorate(['node', 'boot', ...args, '--exec', '--', ...program], this.#options());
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
  async enroll(node: NodeName, args: readonly string[] = []): Promise<string> {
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

  async #writeConfig(keys: PerNode<string>, hasBackups: boolean): Promise<void> {
    const clusters = await onAllNodes(async (node) => {
      await writeFile(this.path(`${node}.token`), this.clusters[node].rootToken, { mode: 0o600 });
      return describeCluster(node, this.clusters[node]);
    });
    const nodes = await onAllNodes(async (node) => {
      const folder = this.path('backups', node);
      await mkdir(folder, { recursive: true, mode: 0o700 });
      const custodians = this.site.custodians.filter(({ name }) => CUSTODIANS[node].includes(name));
      return {
        'cluster': node,
        'signing-key': keys[node],
        'auth': { 'method': 'approle', 'role-id': `${this.name}-${node}`, 'secret-id-file': `${node}.secret-id` },
        'role': { 'method': 'approle', 'secret-id-uses': 0 },
        ...(hasBackups && { backup: { threshold: 2, custodians, copies: [{ folder, region: 'archive' }] } }),
      };
    });
    const wallets = { [this.name]: { threshold: 2, nodes } };
    await writeFile(this.path('quorate.yaml'), renderYaml({ clusters, wallets }));
  }

  #newRun(): { readonly mailbox: string; readonly timeoutSeconds: number } {
    return { mailbox: this.path(`mailbox-${randomUUID()}`), timeoutSeconds: TIMEOUT_SECONDS };
  }

  async #generateKey(): Promise<void> {
    const run = { ...this.#newRun(), nodes: NODES, threshold: 2 };
    const documents = await onAllNodes(
      async (node) => assertDone(await runProgram(keygenArgv(this.library, { ...run, node }))).stdout,
    );
    [this.#publicKey] = (JSON.parse(documents.north) as { commitment: [string] }).commitment;
    await this.commit((node) => this.on(node, 'put', ['--from-json', ...WAIT], documents[node]));
  }

  /** Boots both nodes into the MPC program. When one fails, the other is stopped so that it does not wait for it. */
  async #runNodes(program: readonly string[]): Promise<PerNode<Ended>> {
    const running = { north: this.boot('north', program), south: this.boot('south', program) };
    return onAllNodes(async (node) => {
      const ended = await running[node].ended;
      if (ended.status !== 0) for (const { child } of Object.values(running)) child.kill('SIGKILL');
      return ended;
    });
  }

  /** Runs the MPC program's refresh, and returns the share documents without storing them. */
  async runRefreshProtocol(): Promise<PerNode<string>> {
    const ended = await this.#runNodes(refreshArgv(this.library, this.#newRun()));
    return { north: assertDone(ended.north).stdout, south: assertDone(ended.south).stdout };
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
  async findBackup(node: NodeName, epoch: number): Promise<string | undefined> {
    const name = (await readdir(this.path('backups', node))).find((one) => one.includes(`-epoch-${epoch}-`));
    return name && this.path('backups', node, name);
  }

  /** Runs `shares restore` with two of the node's three custodians. */
  async restore(node: NodeName, epoch: number, ...args: readonly string[]): Promise<Ended> {
    const backup = await this.findBackup(node, epoch);
    assert.ok(backup, `${node} has no backup of epoch ${epoch}`);
    const pieces = CUSTODIANS[node].slice(1).flatMap((name) => ['--share-file', join(backup, 'pieces', `${name}.pgp`)]);
    return this.on(node, 'restore', ['--backup', backup, ...pieces, ...args]);
  }

  /** @returns the signature in hexadecimal, or undefined if a node failed. */
  async sign(message: string): Promise<string | undefined> {
    const { north, south } = await this.#runNodes(signArgv(this.library, message, this.#newRun()));
    return north.status === 0 && south.status === 0 ? north.stdout.trim() : undefined;
  }

  /** Whether the nodes sign a new message so that OpenSSL accepts it under the public key of the key generation. */
  async canSign(): Promise<boolean> {
    const text = `payment ${randomUUID()}`;
    const signature = await this.sign(encodeMessage(this.library, text));
    return signature !== undefined && verifySignature(this.library, this.#publicKey, text, signature);
  }
}

function describeCluster(node: NodeName, { cluster }: LiveCluster) {
  return {
    ca: cluster.caFile,
    auth: { method: 'token-file', file: `${node}.token` },
    peers: [{ name: node, address: cluster.peers[0]?.address ?? '' }] as const,
  };
}
