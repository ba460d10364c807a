import { isQuorateError, QuorateError } from '../../../src/core/errors.ts';
import type { BackupManifest } from '../../../src/wallet/backup/manifest.ts';
import { restoreShare, stageShareFromBackup } from '../../../src/wallet/backup/restore.ts';
import { loadSharesAtNodeBoot, type LoadedKeyShare } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { sha256OfText } from '../../../src/wallet/shares/envelope.ts';
import {
  type BackupReport,
  type ShareEpochState,
  verifyStatementAndGetShareEpoch,
  computeWalletState,
  type Wallet,
  type WalletState,
} from '../../../src/wallet/shares/share-version-state.ts';
import {
  mergeShareStatusStatements,
  addShareStatusStatements,
} from '../../../src/wallet/shares/merge-share-status-statements.ts';
import { getLatestNodeSet, getNodeSet } from '../../../src/wallet/shares/node-sets.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { withDecryptedShare } from '../../../src/wallet/shares/stored-share.ts';
import type { MpcNode } from '../../../src/wallet/shares/mpc-node-types.ts';
import { selectShareStatusStatementsToCopy } from '../../../src/wallet/shares/sync-share-status-statements.ts';
import { confirmNewSharesWork } from '../../../src/wallet/shares/confirm-new-and-retire-old-shares.ts';
import { stageShare } from '../../../src/wallet/shares/stage-new-share.ts';
import { copyOf, Crash, type Disk, nodeOver } from '../shares/simulated-wallet.ts';
import { newKey, openerFor, signChallenge, signerFor } from './fast-crypto.ts';

/*
 * A wallet in memory, with the product's own steps. A share is the text `NODE RUN`, and a threshold of shares can sign if
 * they are of one run. Every other text is garbage. `wallet` is the operator's quorate.yaml, and each disk has its node's.
 */

const PUBLIC_KEY = 'aa';
export const TIME = '2027-01-12T09:00:00.000Z';
export const HASH = '0'.repeat(64);

export interface Setup {
  readonly nodes: readonly string[];
  readonly threshold: number;
  /** Without a verifier, the evidence is a test signature. */
  readonly hasVerifier: boolean;
  /** A verifier checks a share against its run id, so it needs one. */
  readonly hasRunIds: boolean;
  readonly hasBackups: boolean;
}

export interface ModelBackup {
  readonly node: string;
  readonly epoch: number;
  readonly manifest: BackupManifest;
  readonly salted: Uint8Array;
}

interface Signers {
  readonly share: LoadedKeyShare;
  readonly run: string;
  readonly names: readonly string[];
}

/** Runs a command that may be refused or killed. @returns its error code, or `killed`; undefined when it succeeds. */
export async function attempt(command: () => Promise<unknown>): Promise<string | undefined> {
  try {
    await command();
    return undefined;
  } catch (error) {
    if (error instanceof Crash) return 'killed';
    if (isQuorateError(error) && error.code !== 'bug') return error.code;
    throw error;
  }
}

export class Platform {
  wallet: Wallet;
  readonly disks = new Map<string, Disk>();
  backups: ModelBackup[] = [];
  /** Asked before and after every durable effect. */
  kill: () => boolean = () => false;
  /** The ground truth: the share that each node staged for an epoch, and the epochs that each node has switched to. */
  readonly staged = new Map<string, string>();
  readonly committed = new Set<string>();
  /** The nodes on which a person decided to retire the wallet, by epoch. */
  readonly decisions = new Map<number, Set<string>>();
  /** The nodes that will never run a command again. A stolen one keeps its store, which the operator still reads. */
  readonly gone = new Map<string, 'dead' | 'stolen'>();
  readonly violations: string[] = [];
  retirements = 0;
  readonly setup: Setup;
  /** The threshold of each run's shares. */
  readonly #runs = new Map<string, number>();
  readonly #indexes: string[] = [];

  constructor(setup: Setup) {
    this.setup = setup;
    this.wallet = {
      name: 'treasury',
      threshold: setup.threshold,
      nodes: new Map(setup.nodes.map((name) => [name, newKey()])),
      backups: new Map(setup.hasBackups ? setup.nodes.map((name) => [name, HASH]) : []),
      ...(setup.hasVerifier && { verifier: { program: '/verifier', readsShare: true } }),
    };
    for (const name of setup.nodes) this.addDisk(name);
  }

  /** The nodes that run commands. */
  get nodes(): string[] {
    return [...this.disks.keys()].filter((name) => !this.gone.has(name));
  }

  /** The nodes that run commands and belong to an epoch; by default, to the next one. */
  listMembers(epoch = Infinity): string[] {
    return getNodeSet(this.wallet, epoch).nodes.filter((name) => this.nodes.includes(name));
  }

  addDisk(name: string): void {
    this.#indexes.push(name);
    this.disks.set(name, {
      wallet: this.wallet,
      state: { committed: 0 },
      envelopes: [],
      statements: [],
      keys: new Map(),
    });
  }

  /** Copies the operator's quorate.yaml to nodes. */
  distribute(names: readonly string[] = this.nodes): void {
    for (const name of names) this.disk(name).wallet = this.wallet;
  }

  disk(name: string): Disk {
    return this.disks.get(name) as Disk;
  }

  node(name: string, disk = this.disk(name)): MpcNode {
    const base = nodeOver(name, disk, signerFor(this.wallet.nodes.get(name) ?? ''), () => this.kill(), {
      newKey,
      openerFor,
    });
    const node: MpcNode = {
      ...base,
      keys: {
        ...base.keys,
        destroy: (epoch) => {
          if (this.committed.has(`${name} ${epoch}`) && disk.keys.has(epoch)) this.#checkRetirement(name, epoch);
          return base.keys.destroy(epoch);
        },
      },
      ...(this.setup.hasVerifier && { verify: this.#verifyShare }),
      ...(this.setup.hasBackups && { backUp: (epoch: ShareEpochState) => this.#backUp(disk.wallet, node, epoch) }),
    };
    return node;
  }

  /** The wallet by the statements of all stores. */
  view(): WalletState {
    return computeWalletState(
      this.wallet,
      mergeShareStatusStatements(this.wallet, ...[...this.disks.values()].map((disk) => disk.statements)),
    );
  }

  /** Notes the epoch of each node, before a loss can hide it. A joining or leaving node has no share of that epoch. */
  observe(): void {
    for (const [name, { state, record = [] }] of this.disks) {
      if (record.some(({ node }) => node === name)) this.committed.add(`${name} ${state?.committed ?? 0}`);
    }
  }

  relay(targets: readonly string[] = this.nodes): void {
    const known = mergeShareStatusStatements(this.wallet, ...[...this.disks.values()].map((disk) => disk.statements));
    for (const name of targets) {
      const disk = this.disk(name);
      const more = selectShareStatusStatementsToCopy(name, known).filter((one) => !disk.statements.includes(one));
      if (more.length > 0) disk.statements = addShareStatusStatements(this.wallet, disk.statements, more);
    }
  }

  newRun(wallet = this.wallet): string {
    const run = `run-${this.#runs.size + 1}`;
    this.#runs.set(run, getLatestNodeSet(wallet).threshold);
    return run;
  }

  put(name: string, run: string, { garbage = false, epoch = undefined as number | undefined } = {}): Promise<unknown> {
    return stageShare(this.disk(name).wallet, this.node(name), {
      share: new TextEncoder().encode(garbage ? 'error: the peer did not answer' : `${name} ${run}`),
      scheme: 'model',
      index: this.#indexes.indexOf(name),
      commitment: [PUBLIC_KEY],
      run: this.setup.hasRunIds ? run : undefined,
      epoch,
    });
  }

  /** `shares refresh --node`. @returns whether the node took a step. */
  async refresh(name: string): Promise<boolean> {
    const before = this.disk(name).statements;
    await attempt(async () => {
      for (
        let steps = 0;
        (await runNextRefreshStep(this.disk(name).wallet, this.node(name))).did !== 'nothing';
        steps += 1
      ) {
        this.observe();
        if (steps > 50) throw new Error(`${name} never comes to rest`);
      }
    });
    this.observe();
    return this.disk(name).statements.some((one) => !before.includes(one));
  }

  /** The nodes and the operator with `--wait`. */
  async settle(): Promise<void> {
    for (let isMoving = true; isMoving;) {
      isMoving = false;
      for (const name of this.nodes) {
        this.relay([name]);
        if (await this.refresh(name)) isMoving = true;
      }
    }
  }

  /** Boots the nodes. @returns the groups of nodes that can sign together with the first share of their hand-over. */
  async boot({ dryRun = false } = {}): Promise<Signers[]> {
    const groups = new Map<string, Signers>();
    for (const name of this.nodes) {
      await attempt(async () => {
        const disk = dryRun ? copyOf(this.disk(name)) : this.disk(name);
        const [share] = (await loadSharesAtNodeBoot(disk.wallet, this.node(name, disk))).shares;
        const [owner, run = ''] = new TextDecoder().decode(share.share).split(' ');
        if (owner !== name) return;
        const key = `${share.epoch} ${run}`;
        groups.set(key, { share, run, names: [...(groups.get(key)?.names ?? []), name] });
      });
    }
    this.observe();
    return [...groups.values()].filter(({ run, names }) => names.length >= (this.#runs.get(run) ?? Infinity));
  }

  async canSign(epoch?: number): Promise<boolean> {
    return (await this.boot({ dryRun: true })).some(({ share }) => share.epoch === (epoch ?? share.epoch));
  }

  /** Restarts the nodes. Those that can sign the challenge together confirm with that signature. */
  async testSign(): Promise<void> {
    for (const { share, names } of await this.boot()) {
      const signature = signChallenge(share.challenge, PUBLIC_KEY);
      for (const name of names) {
        await attempt(() => confirmNewSharesWork(this.disk(name).wallet, this.node(name), { signature }));
      }
    }
  }

  findBackup(name: string, epoch: number): ModelBackup | undefined {
    return this.backups.find((one) => one.node === name && one.epoch === epoch);
  }

  restore({ node, manifest, salted }: ModelBackup, { goBack = false } = {}): Promise<unknown> {
    return (goBack ? stageShareFromBackup : restoreShare)(this.disk(node).wallet, this.node(node), manifest, salted);
  }

  /** As the manual allows: the backups before an epoch go once all nodes have retired its predecessor. */
  deleteOldBackups(): void {
    const { epochs } = this.view();
    const retired = [...epochs.values()].filter((one) => one.retired.size === one.members.length);
    const last = Math.max(0, ...retired.map(({ epoch }) => epoch));
    this.backups = this.backups.filter(({ epoch }) => epoch > last);
  }

  /** A new disk has a new signing key, which the operator pins as `shares replace-key` does. */
  replaceDisk(name: string): void {
    const signed = [...this.disks.values()].flatMap((disk) => [...disk.statements, ...(disk.record ?? [])]);
    const lastEpoch = Math.max(
      ...signed
        .filter(({ node }) => node === name)
        .map((one) => verifyStatementAndGetShareEpoch(this.wallet, one) ?? 0),
      ...this.backups.map(({ epoch }) => epoch),
    );
    const former = { node: name, key: this.wallet.nodes.get(name) ?? '', lastEpoch };
    const nodes = new Map(this.wallet.nodes).set(name, newKey());
    this.wallet = { ...this.wallet, nodes, formerKeys: [...(this.wallet.formerKeys ?? []), former] };
    Object.assign(this.disk(name), { state: { committed: 0 }, record: [], keys: new Map() });
    this.distribute();
  }

  /** Whether a threshold of the shares of a committed epoch are of one run. */
  #isGood(epoch: number, members: readonly string[]): boolean {
    const runs = members.flatMap((name) => {
      const [owner, run = ''] = this.staged.get(`${name} ${epoch}`)?.split(' ') ?? [];
      return owner === name ? [run] : [];
    });
    return runs.some((run) => runs.filter((other) => other === run).length >= (this.#runs.get(run) ?? Infinity));
  }

  noteDecision(name: string, epoch: number): void {
    this.decisions.set(epoch, (this.decisions.get(epoch) ?? new Set<string>()).add(name));
  }

  /** @returns the nodes that decided to retire the wallet, if a threshold of them did so for one epoch. */
  findRetiringNodes(): ReadonlySet<string> | undefined {
    const wallets = [this.wallet, ...[...this.disks.values()].map(({ wallet }) => wallet)];
    const isEnough = (epoch: number, { size }: ReadonlySet<string>): boolean =>
      wallets.some((wallet) => size >= getNodeSet(wallet, epoch).threshold);
    return [...this.decisions].findLast(([epoch, names]) => isEnough(epoch, names))?.[1];
  }

  /** Notes the shares in the stores, whose model ciphertext is the salt and the plaintext. */
  noteShares(): void {
    for (const [name, { envelopes }] of this.disks) {
      for (const { text } of envelopes) {
        const { header, ciphertext } = JSON.parse(text) as { header: { epoch: number }; ciphertext: string };
        this.staged.set(`${name} ${header.epoch}`, Buffer.from(ciphertext, 'base64').subarray(32).toString());
      }
    }
  }

  #checkRetirement(name: string, epoch: number): void {
    this.noteShares();
    this.retirements += 1;
    if (this.findRetiringNodes()?.has(name) === true) return;
    const { state, keys, wallet } = this.disk(name);
    const next = state?.committed ?? 0;
    const members = getNodeSet(wallet, next).nodes;
    const isBackedUp =
      !this.setup.hasBackups ||
      members.every(
        (one) =>
          this.gone.get(one) === 'stolen' || this.backups.some((backup) => backup.node === one && backup.epoch >= next),
      );
    const hasSuccessor = keys.has(next) || !members.includes(name);
    if (next <= epoch || !hasSuccessor || !this.#isGood(next, members) || !isBackedUp) {
      this.violations.push(`${name} destroyed epoch ${epoch} for epoch ${next}`);
    }
  }

  async #backUp(wallet: Wallet, node: MpcNode, epoch: ShareEpochState): Promise<BackupReport> {
    if (this.findBackup(node.name, epoch.epoch) === undefined) {
      const backup = await createModelBackup(wallet, node, epoch);
      if (this.kill()) throw new Crash();
      this.backups.push(backup);
    }
    return createBackupReport(wallet, epoch);
  }

  readonly #verifyShare: NonNullable<MpcNode['verify']> = ([header], { node, share }) =>
    new TextDecoder().decode(share) === `${node} ${header?.run ?? ''}` &&
    this.#runs.get(header?.run ?? '') === header?.threshold
      ? Promise.resolve()
      : Promise.reject(new QuorateError('commitment-mismatch', 'not a share of this run'));
}

export function createModelBackup(
  wallet: Wallet,
  node: MpcNode,
  { epoch, record }: ShareEpochState,
): Promise<ModelBackup> {
  return withDecryptedShare(wallet, node, epoch, ({ header, salted }) => ({
    node: node.name,
    epoch,
    manifest: {
      format: 'quorate-backup/1',
      created: TIME,
      header,
      shares: HASH,
      threshold: 2,
      custodians: ['ann', 'bob'].map((name) => ({ name, pgp: 'A'.repeat(40), encrypted: HASH, piece: HASH })),
      madeFor: HASH,
      statements: [...record],
    },
    salted: Uint8Array.from(salted),
  }));
}

export function createBackupReport(wallet: Wallet, { epoch, commit = '' }: ShareEpochState): BackupReport {
  const report = { wallet: wallet.name, epoch, commit: sha256OfText(commit), time: TIME };
  return { ...report, manifest: HASH, custodians: HASH, copies: [{ offDisk: true }], drills: [] };
}
