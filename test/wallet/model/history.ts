import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { SHARE_ENVELOPE_FORMAT } from '../../../src/wallet/shares/envelope.ts';
import { hasRefreshFailed, computeWalletState } from '../../../src/wallet/shares/share-version-state.ts';
import { republishShareCommitRecord } from '../../../src/wallet/shares/node-state.ts';
import { findShareLossError } from '../../../src/wallet/shares/stored-share.ts';
import { prepareShareRevert } from '../../../src/wallet/shares/stage-new-share.ts';
import { parseSignedNodeStatement } from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { copyOf, type Disk } from '../shares/simulated-wallet.ts';
import { attempt, Platform, type Setup } from './platform.ts';

/* One random history of a wallet, and the recovery that docs/wallet-backup.md prescribes after it. */

const EVENTS_PER_HISTORY = 12;
const KILL_CHANCE = 0.04;

/** The ways in which a wallet came to sign again. */
export type Recovery = 'none needed' | 'republish' | 'restore' | 'revert' | 'go back' | 'lost';

export interface Outcome {
  readonly setup: Setup;
  readonly log: readonly string[];
  readonly recoveries: readonly Recovery[];
  readonly violations: readonly string[];
  readonly retirements: number;
  /** Whether one more refresh came to its end after the recovery. */
  readonly isAlive: boolean;
}

/** Mulberry32. */
function createRandom(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

export interface Options {
  readonly backups: boolean;
  /** Whether disks are lost and stores are restored. */
  readonly losses: boolean;
}

export async function playHistory(seed: number, { backups, losses }: Options): Promise<Outcome> {
  const random = createRandom(seed);
  const hasVerifier = random() < 0.4;
  const nodes = random() < 0.85 ? ['north', 'south'] : ['east', 'north', 'south'];
  const setup = { nodes, threshold: 2, hasVerifier, hasRunIds: hasVerifier || random() < 0.5, hasBackups: backups };
  const platform = new Platform(setup);
  await refreshAll(platform);
  const history = new History(platform, random, losses);
  for (let count = 0; count < EVENTS_PER_HISTORY; count += 1) await history.playEvent();
  const recoveries = await recover(platform);
  // Without run ids, the nodes cannot find the number of a run by themselves, and people give it.
  const epoch = setup.hasRunIds ? undefined : nextFreeEpoch(platform);
  const isAlive = !recoveries.includes('lost') && (await refreshAll(platform, epoch));
  const { violations, retirements } = platform;
  return { setup, log: history.log, recoveries, violations, retirements, isAlive };
}

/** A refresh without a mishap. @returns whether each node ends with only the new epoch, and they can sign. */
async function refreshAll(platform: Platform, epoch?: number): Promise<boolean> {
  const run = platform.newRun();
  const before = platform.view().committed;
  for (const name of platform.setup.nodes) {
    platform.relay([name]);
    await platform.put(name, run, { epoch });
  }
  await platform.settle();
  if (!platform.setup.hasVerifier && before > 0) {
    await platform.testSign();
    await platform.settle();
  }
  platform.noteShares();
  const isClean = [...platform.disks.values()].every(
    ({ keys, state }) => keys.size === 1 && (state?.committed ?? 0) > before,
  );
  return isClean && platform.canSign();
}

function nextFreeEpoch({ disks, wallet }: Platform): number {
  const used = [...disks.values()].flatMap(({ state, keys, envelopes, statements }) => [
    state?.decided?.epoch ?? 0,
    ...keys.keys(),
    ...envelopes.map((one) => parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, one).header.epoch),
    ...computeWalletState(wallet, statements).epochs.keys(),
  ]);
  return Math.max(...used, ...(wallet.formerKeys ?? []).map(({ lastEpoch }) => lastEpoch)) + 1;
}

class History {
  readonly log: string[] = [];
  readonly #platform: Platform;
  readonly #random: () => number;
  readonly #events: readonly (readonly [weight: number, name: string, play: (node: string) => unknown])[];
  /** Every earlier state of each node's disk and store. */
  readonly #past = new Map<string, { readonly disk: Disk; readonly key: string | undefined }[]>();
  /** The node whose last loss the other stores have not made up for yet. */
  #hit: string | undefined;

  constructor(platform: Platform, random: () => number, losses: boolean) {
    this.#platform = platform;
    this.#random = random;
    const loss = losses ? 1 : 0;
    this.#events = [
      [5, 'put', () => this.#put()],
      [6, 'steps', () => this.#steps()],
      [2, 'settle', () => platform.settle()],
      [3, 'test signature', () => platform.testSign()],
      [
        0.5,
        'abandon',
        (node) =>
          attempt(() =>
            abandonRefreshOrLostShare(platform.wallet, platform.node(node), platform.view().committed + this.#below(3)),
          ),
      ],
      [0.5, 'revert', () => this.#revert()],
      [loss, 'delete old backups', platform.deleteOldBackups.bind(platform)],
      [loss, 'restore a backup', (node) => this.#restore(node)],
      [1.5 * loss, 'store restored', (node) => this.#lose(node, { store: 'past' })],
      [loss, 'disk lost', (node) => this.#lose(node, { disk: 'new' })],
      [0.5 * loss, 'disk restored', (node) => this.#lose(node, { disk: 'past' })],
      [0.5 * loss, 'region lost', (node) => this.#lose(node, { disk: 'new', store: 'new' })],
    ];
  }

  async playEvent(): Promise<void> {
    const platform = this.#platform;
    for (const [name, disk] of platform.disks) {
      this.#past.set(name, [
        ...(this.#past.get(name) ?? []),
        { disk: copyOf(disk), key: platform.wallet.nodes.get(name) },
      ]);
    }
    let left = this.#random() * this.#events.reduce((sum, [weight]) => sum + weight, 0);
    const [, name, play] = this.#events.find(([weight]) => (left -= weight) < 0) ?? [];
    const node = this.#pick(platform.setup.nodes);
    platform.kill = () => this.#random() < KILL_CHANCE;
    this.log.push(`${name ?? ''} ${node}`);
    await play?.(node);
    platform.kill = () => false;
    platform.observe();
    platform.noteShares();
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit);
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#below(items.length)] as T;
  }

  /** A run of the protocol whose share does not reach every node, or is replaced by an error message. */
  async #put(): Promise<void> {
    const platform = this.#platform;
    const run = platform.newRun();
    const epoch = this.#random() < 0.4 ? platform.view().committed + 1 : undefined;
    for (const name of platform.setup.nodes) {
      if (this.#random() < 0.15) continue;
      const garbage = this.#random() < 0.12;
      const error = await attempt(() => platform.put(name, run, { garbage, epoch }));
      const retried = error === 'killed' ? await attempt(() => platform.put(name, run, { garbage, epoch })) : error;
      this.log.push(`  ${name} ${garbage ? 'garbage' : run} as ${epoch ?? 'default'}: ${retried ?? 'staged'}`);
    }
  }

  async #steps(): Promise<void> {
    for (let count = 1 + this.#below(5); count > 0; count -= 1) {
      const name = this.#pick(this.#platform.setup.nodes);
      if (this.#random() < 0.85) this.#platform.relay([name]);
      await this.#platform.refresh(name);
    }
  }

  async #revert(): Promise<void> {
    const platform = this.#platform;
    const to = 1 + this.#below(platform.view().committed);
    for (const name of platform.setup.nodes)
      await attempt(() => prepareShareRevert(platform.wallet, platform.node(name), to));
  }

  async #restore(name: string): Promise<void> {
    const platform = this.#platform;
    const backup = platform.findBackup(name, platform.view().committed);
    if (backup !== undefined) await attempt(() => platform.restore(backup));
  }

  /** A node can be hit again at any time. Before another one is, the operator has repaired the statements. */
  async #lose(name: string, { disk, store }: { disk?: 'new' | 'past'; store?: 'new' | 'past' }): Promise<void> {
    const platform = this.#platform;
    platform.kill = () => false;
    if ((this.#hit ?? name) !== name) await repairStores(platform);
    this.#hit = name;
    const past = this.#past.get(name) ?? [];
    const { envelopes, statements } = store === 'past' ? this.#pick(past).disk : { envelopes: [], statements: [] };
    if (store !== undefined) Object.assign(platform.disk(name), { envelopes, statements });
    if (disk === 'new') platform.replaceDisk(name);
    const sameKey = past.filter(({ key }) => key === platform.wallet.nodes.get(name));
    if (disk === 'past') {
      const { state, record, keys } = copyOf(this.#pick(sameKey).disk);
      Object.assign(platform.disk(name), { state, record, keys });
    }
  }
}

/** @returns whether a node had to republish its commit record. */
async function repairStores(platform: Platform): Promise<boolean> {
  platform.relay();
  const stale = platform.setup.nodes.filter(
    (name) => (platform.disk(name).state?.committed ?? 0) > platform.view().committed,
  );
  for (const name of stale) await republishShareCommitRecord(platform.wallet, platform.node(name));
  platform.relay();
  return stale.length > 0;
}

/** Uses only what an operator can see and do: the statements, the backups' names, and whether a signature comes out. */
async function recover(platform: Platform): Promise<Recovery[]> {
  const { nodes } = platform.setup;
  const used = new Set<Recovery>((await repairStores(platform)) ? ['republish'] : []);
  const restoreLost = async (): Promise<void> => {
    const { committed, epochs } = platform.view();
    for (const name of nodes) {
      const backup = platform.findBackup(name, committed);
      if (
        backup === undefined ||
        (await findShareLossError(platform.wallet, platform.node(name), epochs.get(committed) ?? committed)) ===
          undefined
      )
        continue;
      await platform.restore(backup);
      used.add('restore');
    }
    await platform.settle();
  };
  await platform.settle();
  await abandonOpen(platform);
  await restoreLost();
  for (let epoch = platform.view().committed - 1; !(await platform.canSign()); epoch -= 1) {
    if (epoch < 1) return ['lost'];
    const kept = await Promise.all(
      nodes.map(async (name) => (await findShareLossError(platform.wallet, platform.node(name), epoch)) === undefined),
    );
    if (!nodes.every((name, at) => kept[at] === true || platform.findBackup(name, epoch) !== undefined)) continue;
    for (const [at, name] of nodes.entries()) {
      const backup = kept[at] === true ? undefined : platform.findBackup(name, epoch);
      platform.relay([name]);
      await (backup
        ? platform.restore(backup, { goBack: true })
        : prepareShareRevert(platform.wallet, platform.node(name), epoch));
      used.add(backup ? 'go back' : 'revert');
    }
    await platform.settle();
  }
  return used.size === 0 ? ['none needed'] : [...used];
}

/** `shares refresh --abandon` for each epoch that `status` shows in progress, on a node that has not signed it. */
async function abandonOpen(platform: Platform): Promise<void> {
  const { epochs, committed } = platform.view();
  const open = [...epochs.values()].filter((one) => one.epoch > committed && !hasRefreshFailed(one));
  for (const { epoch } of open.toSorted((a, b) => a.epoch - b.epoch)) {
    for (const name of platform.setup.nodes)
      await attempt(() => abandonRefreshOrLostShare(platform.wallet, platform.node(name), epoch));
    await platform.settle();
  }
}
