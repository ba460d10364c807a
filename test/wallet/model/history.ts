import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { confirmNewSharesWork } from '../../../src/wallet/shares/confirm-new-and-retire-old-shares.ts';
import { getLatestNodeSet, listNodeSets } from '../../../src/wallet/shares/node-sets.ts';
import { decideToRetireWallet } from '../../../src/wallet/shares/retire-wallet.ts';
import { computeWalletState, isWalletRetired } from '../../../src/wallet/shares/share-version-state.ts';
import { prepareShareRevert } from '../../../src/wallet/shares/stage-new-share.ts';
import { copyOf, type Disk } from '../shares/simulated-wallet.ts';
import type { Options, Outcome, Recovery } from './outcome.ts';
import { attempt, Platform, TIME } from './platform.ts';
import { Random, type WeightedEvent } from './random.ts';
import { recover, refreshAll, repairStores } from './recovery.ts';
import { finishResharing, reshare } from './resharing.ts';
import { forgeStatement } from './thief.ts';

/* One random history of a wallet, and the recovery after it. */

const EVENTS_PER_HISTORY = 12;
const EVENTS_PER_RESHARING_HISTORY = 14;
const KILL_CHANCE = 0.04;
const MAX_NODES = 4;
const DECISION = { by: 'Ann', reason: 'the model', time: TIME };

export async function playHistory(seed: number, options: Options): Promise<Outcome> {
  const random = new Random(seed);
  const isResharing = options.kind === 'resharing';
  const hasVerifier = random.chance(0.4);
  const nodes = random.chance(isResharing ? 0.4 : 0.85) ? ['north', 'south'] : ['east', 'north', 'south'];
  const hasRunIds = hasVerifier || random.chance(0.5);
  const platform = new Platform({ nodes, threshold: 2, hasVerifier, hasRunIds, hasBackups: options.backups });
  await refreshAll(platform);
  const history = new History(platform, random, options);
  const { log, reached, recoveries } = history;
  let isAlive = false;
  try {
    for (let count = isResharing ? EVENTS_PER_RESHARING_HISTORY : EVENTS_PER_HISTORY; count > 0; count -= 1) {
      if (platform.findRetiringNodes() === undefined) await history.playEvent();
    }
    const isRetired = platform.findRetiringNodes() !== undefined && (await completeRetirement(platform));
    recoveries.push(...(isRetired ? (['retired'] as const) : await recover(platform)));
    isAlive = isRetired || (!recoveries.includes('lost') && (await refreshAll(platform)) && (await finish(platform)));
  } catch (error) {
    platform.violations.push(`stuck: ${String(error)}`);
  }
  const { violations, retirements } = platform;
  return { log, recoveries: [...new Set(recoveries)], violations, retirements, reached: [...reached], isAlive };
}

async function finish(platform: Platform): Promise<boolean> {
  if (platform.wallet.nodeSets === undefined) return true;
  if ((await finishResharing(platform)) !== undefined) return false;
  platform.distribute();
  return platform.canSign();
}

/** @returns false if a later epoch has withdrawn the decisions. */
async function completeRetirement(platform: Platform): Promise<boolean> {
  await repairStores(platform);
  await platform.settle();
  const view = platform.view();
  if (!isWalletRetired(view)) return false;
  if (await platform.canSign()) platform.violations.push('a retired wallet signs');
  return true;
}

class History {
  readonly log: string[];
  readonly reached = new Set<string>();
  readonly recoveries: Recovery[] = [];
  readonly #platform: Platform;
  readonly #random: Random;
  readonly #isResharing: boolean;
  readonly #events: readonly WeightedEvent<[node: string]>[];
  /** Every earlier state of each node's disk and store. */
  readonly #past = new Map<string, { readonly disk: Disk; readonly key: string | undefined }[]>();
  /** The node whose last loss the other stores have not made up for yet. */
  #hit: string | undefined;
  #losses = 0;
  #joined = 0;
  #thief: { readonly node: string; readonly key: string } | undefined;

  constructor(platform: Platform, random: Random, { kind, losses, careless }: Options) {
    this.#platform = platform;
    this.#random = random;
    this.#isResharing = kind === 'resharing';
    this.log = [JSON.stringify(platform.setup)];
    const [loss, change] = [losses ? 1 : 0, this.#isResharing ? 1 : 0];
    const events: WeightedEvent<[node: string]>[] = [
      [5, 'put', (node) => this.#put(node)],
      [6, 'steps', () => this.#steps()],
      [2, 'settle', () => platform.settle()],
      [3, 'test signature', () => platform.testSign()],
      [0.5, 'abandon', (node) => this.#abandon(node)],
      [0.5, 'revert', () => this.#revert()],
      [loss, 'delete old backups', platform.deleteOldBackups.bind(platform)],
      [loss, 'restore a backup', (node) => this.#restore(node)],
      [1.5 * loss, 'store restored', (node) => this.#lose(node, { store: 'past' })],
      [loss, 'disk lost', (node) => this.#lose(node, { disk: 'new' })],
      [0.5 * loss, 'disk restored', (node) => this.#lose(node, { disk: 'past' })],
      [0.5 * loss, 'region lost', (node) => this.#lose(node, { disk: 'new', store: 'new' })],
      [3 * change, 'reshare', (node) => this.#reshare(node)],
      [change, 'reshare back', () => this.#reshareBack()],
      [change, 'replace', (node) => this.#replace(node)],
      [2 * change, 'distribute', platform.distribute.bind(platform, undefined)],

      [change, 'finish', () => this.#finish()],
      [0.7 * change, 'decide to retire', (node) => this.#decide(node)],
      [careless === true ? 5 : 0, 'confirm blindly', (node) => this.#confirmBlindly(node)],
    ];
    this.#events = this.#isResharing ? random.varyWeights(events) : events;
  }

  async playEvent(): Promise<void> {
    const platform = this.#platform;
    for (const [name, disk] of platform.disks) {
      this.#past.set(name, [
        ...(this.#past.get(name) ?? []),
        { disk: copyOf(disk), key: platform.wallet.nodes.get(name) },
      ]);
    }
    const [epoch, losses] = [this.#findLatestCommit(), this.#losses];
    const couldSign = this.#isResharing && epoch === platform.view().committed && (await platform.canSign(epoch));
    const [, name, play] = this.#random.pickEvent(this.#events);
    const node = this.#random.pick(platform.nodes);
    await this.#forge();
    platform.kill = () => this.#random.chance(KILL_CHANCE);
    this.log.push(`${name} ${node}`);
    await play(node);
    platform.kill = () => false;
    platform.observe();
    platform.noteShares();
    const { committed, epochs } = platform.view();
    if ((epochs.get(committed)?.members.join() ?? '') !== platform.setup.nodes.join()) this.reached.add('new nodes');
    // Only a loss, a commit or a threshold of decisions may stop the nodes that sign.
    const mustSign =
      couldSign && losses === this.#losses && epoch === this.#findLatestCommit() && !platform.findRetiringNodes();
    if (mustSign && !(await platform.canSign(epoch))) platform.violations.push(`"${name}" stopped epoch ${epoch}`);
  }

  /** A node with an old quorate.yaml can see a commit that the operator does not. */
  #findLatestCommit(): number {
    const epochs = [...this.#platform.disks.values()].flatMap(({ wallet, statements, state }) => [
      computeWalletState(wallet, statements).committed,
      state?.committed ?? 0,
    ]);
    return Math.max(this.#platform.view().committed, ...epochs);
  }

  /** A run of the protocol whose share does not reach every node, or is replaced by an error message. */
  async #put(initiator: string): Promise<void> {
    const platform = this.#platform;
    const { wallet } = platform.disk(initiator);
    const run = platform.newRun(wallet);
    const epoch = this.#random.chance(0.4) ? platform.view().committed + 1 : undefined;
    for (const name of getLatestNodeSet(wallet).nodes.filter((one) => platform.nodes.includes(one))) {
      if (this.#random.chance(this.#isResharing ? 0.05 : 0.15)) continue;
      const garbage = this.#random.chance(0.12);
      const error = await attempt(() => platform.put(name, run, { garbage, epoch }));
      const retried = error === 'killed' ? await attempt(() => platform.put(name, run, { garbage, epoch })) : error;
      this.log.push(`  ${name} ${garbage ? 'garbage' : run} as ${epoch ?? 'default'}: ${retried ?? 'staged'}`);
    }
  }

  async #steps(): Promise<void> {
    for (let count = 1 + this.#random.below(5); count > 0; count -= 1) {
      const name = this.#random.pick(this.#platform.nodes);
      if (this.#random.chance(0.85)) this.#platform.relay([name]);
      await this.#platform.refresh(name);
      await this.#forge();
    }
  }

  async #abandon(name: string): Promise<void> {
    const platform = this.#platform;
    const epoch = platform.view().committed + this.#random.below(3);
    await attempt(() => abandonRefreshOrLostShare(platform.disk(name).wallet, platform.node(name), epoch));
  }

  async #revert(): Promise<void> {
    const platform = this.#platform;
    const to = 1 + this.#random.below(platform.view().committed);
    for (const name of platform.nodes)
      await attempt(() => prepareShareRevert(platform.disk(name).wallet, platform.node(name), to));
  }

  async #restore(name: string): Promise<void> {
    const platform = this.#platform;
    const backup = platform.findBackup(name, platform.view().committed);
    if (backup !== undefined) await attempt(() => platform.restore(backup));
  }

  async #confirmBlindly(initiator: string): Promise<void> {
    const platform = this.#platform;
    await this.#put(initiator);
    await platform.settle();
    for (const name of platform.nodes) {
      const decision = { type: 'decision', ...DECISION } as const;
      await attempt(() => confirmNewSharesWork(platform.disk(name).wallet, platform.node(name), decision));
    }
  }

  /** A node joins, leaves or is replaced, or only the threshold changes. */
  async #reshare(node: string): Promise<void> {
    const members = this.#platform.listMembers();
    const staying = members.filter((name) => name !== node);
    const joining = `west${(this.#joined += 1)}`;
    const nodes = this.#random.pick([[...members, joining], staying, [...staying, joining], members]);
    const threshold = nodes.length > 2 && this.#random.chance(0.4) ? 3 : 2;
    if (nodes.length <= MAX_NODES && (await this.#changeNodes(nodes, threshold))) await this.#proceed();
  }

  /** Cancels a resharing before its commit, or goes back after it. */
  async #reshareBack(): Promise<void> {
    const platform = this.#platform;
    const set = listNodeSets(platform.wallet).at(-2);
    if (set === undefined || !(await this.#changeNodes(platform.listMembers(set.firstEpoch), set.threshold))) return;
    const { committed, epochs } = platform.view();
    const current = epochs.get(committed);
    this.reached.add(current?.members.join() === set.nodes.join() ? 'cancelled' : 'going back');
    for (const name of platform.listMembers())
      await attempt(() => prepareShareRevert(platform.disk(name).wallet, platform.node(name), current?.previous ?? 0));
  }

  /** Some nodes get the new quorate.yaml only later. */
  async #changeNodes(nodes: readonly string[], threshold: number): Promise<boolean> {
    const platform = this.#platform;
    const refusal = await reshare(platform, { nodes, threshold });
    const informed = this.#random.chance(0.6) ? platform.nodes : platform.nodes.filter(() => this.#random.chance(0.5));
    platform.distribute(informed);
    platform.relay();
    const { firstEpoch } = getLatestNodeSet(platform.wallet);
    this.log.push(`  ${threshold} of ${nodes.join()}: ${refusal ?? `from ${firstEpoch}`}, known to ${informed.join()}`);
    return refusal === undefined;
  }

  /** A node dies with its cluster, or is stolen. No wallet survives that without a spare node. */
  async #replace(node: string): Promise<void> {
    const platform = this.#platform;
    const hasSpares = listNodeSets(platform.wallet).every(
      ({ firstEpoch, threshold, nodes }) =>
        !nodes.includes(node) || platform.listMembers(firstEpoch).length > threshold,
    );
    if (!hasSpares) return;
    if (!(await this.#prepareLoss(node))) return;
    const fate = this.#thief === undefined && this.#random.chance(0.7) ? 'stolen' : 'dead';
    platform.gone.set(node, fate);
    if (fate === 'dead') platform.disks.delete(node);
    else this.#thief = { node, key: platform.wallet.nodes.get(node) ?? '' };
    this.reached.add(`${fate} node`);
    this.log.push(`  ${fate}`);
    const nodes = [...platform.listMembers(), `west${(this.#joined += 1)}`];
    if (await this.#changeNodes(nodes, getLatestNodeSet(platform.wallet).threshold)) await this.#proceed();
  }

  /** People follow the steps of a resharing, up to any of them. */
  async #proceed(): Promise<void> {
    const platform = this.#platform;
    const steps = [
      () => this.#put(this.#random.pick(platform.nodes)),
      () => this.#steps(),
      () => platform.settle(),
      () => platform.testSign().then(() => platform.settle()),
      () => this.#finish(),
    ].slice(0, this.#random.below(6));
    this.log.push(`  ${steps.length} steps`);
    for (const step of steps) await step();
  }

  async #forge(): Promise<void> {
    while (this.#thief !== undefined && this.#random.chance(0.5)) {
      this.log.push(
        `  forged ${await forgeStatement(this.#platform, this.#random, this.#thief.node, this.#thief.key)}`,
      );
    }
  }

  async #finish(): Promise<void> {
    if ((await finishResharing(this.#platform)) === undefined) this.reached.add('finished');
  }

  async #decide(name: string): Promise<void> {
    const platform = this.#platform;
    const disk = platform.disk(name);
    const epoch = computeWalletState(disk.wallet, disk.statements).committed;
    await attempt(() => decideToRetireWallet(disk.wallet, platform.node(name), epoch, DECISION));
    if (computeWalletState(disk.wallet, disk.statements).epochs.get(epoch)?.closed.has(name) !== true) return;
    platform.noteDecision(name, epoch);
    this.reached.add('decision to retire');
  }

  /**
   * A node can be hit again at any time. Before another one is, the operator has repaired the statements.
   * @returns false if that repair has removed the node.
   */
  async #prepareLoss(name: string): Promise<boolean> {
    this.#platform.kill = () => false;
    if ((this.#hit ?? name) !== name) {
      const repairs = await repairStores(this.#platform);
      this.recoveries.push(...repairs.filter((one) => one === 'undo the edit'));
    }
    this.#hit = name;
    this.#losses += 1;
    return this.#platform.nodes.includes(name);
  }

  async #lose(name: string, { disk, store }: { disk?: 'new' | 'past'; store?: 'new' | 'past' }): Promise<void> {
    const platform = this.#platform;
    if (!(await this.#prepareLoss(name))) return;
    const past = this.#past.get(name) ?? [];
    const { envelopes, statements } =
      store === 'past' ? this.#random.pick(past).disk : { envelopes: [], statements: [] };
    if (store !== undefined) Object.assign(platform.disk(name), { envelopes, statements });
    if (disk === 'new') platform.replaceDisk(name);
    const sameKey = past.filter(({ key }) => key === platform.wallet.nodes.get(name));
    if (disk === 'past') {
      const { state, record, keys } = copyOf(this.#random.pick(sameKey).disk);
      Object.assign(platform.disk(name), { state, record, keys });
    }
  }
}
