import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stageDestruction, stageGeneratedKey, stageImportedKey } from '../../../src/wallet/keyring/change.ts';
import { createKeyring, type Keyring } from '../../../src/wallet/library/keyring.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { republishShareCommitRecord } from '../../../src/wallet/shares/node-state.ts';
import { hasRefreshFailed } from '../../../src/wallet/shares/share-version-state.ts';
import { findShareLossError } from '../../../src/wallet/shares/stored-share.ts';
import { copyOf, type Disk } from '../shares/simulated-wallet.ts';
import { KeyringMachine } from './keyring-machine.ts';
import type { Options, Outcome, Recovery } from './outcome.ts';
import { attempt } from './platform.ts';
import { Random, type WeightedEvent } from './random.ts';

/* One random history of a keyring and the program that uses it, and the recovery after it. The database survives. */

const EVENTS_PER_HISTORY = 24;
const KILL_CHANCE = 0.03;

interface SealedRecord {
  readonly sealed: Uint8Array;
  /**
   * With its disk and its store rolled back, and its backups offline, a node has no witness of a later epoch. It boots
   * with a warning, and may seal with a version that only an earlier backup holds.
   */
  readonly isUnwitnessed: boolean;
}

export async function playKeyringHistory(seed: number, options: Options): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-model-'));
  try {
    return await new KeyringHistory(new KeyringMachine(folder), new Random(seed), options).play();
  } finally {
    rmSync(folder, { recursive: true });
  }
}

class KeyringHistory {
  readonly #log: string[] = [];
  readonly #violations: string[] = [];
  readonly #reached = new Set<string>();
  readonly #recoveries = new Set<Recovery>();
  readonly #machine: KeyringMachine;
  readonly #random: Random;
  readonly #isCareless: boolean;
  readonly #events: readonly WeightedEvent[];
  readonly #past: { readonly disk: Disk; readonly key: string }[] = [];
  /** The program's database, by key ID. A record's plaintext is its key ID. */
  readonly #records = new Map<string, SealedRecord>();
  /** The key with which each version has sealed. */
  readonly #sealingKeys = new Map<number, string>();
  #program: { readonly keyring: Keyring; readonly isUnwitnessed: boolean } | undefined;
  #retirements = 0;

  constructor(machine: KeyringMachine, random: Random, { losses, careless = false }: Options) {
    this.#machine = machine;
    this.#random = random;
    this.#isCareless = careless;
    machine.onDestroy = this.#checkRetirement.bind(this);
    const loss = losses ? 1 : 0;
    this.#events = random.varyWeights([
      [0.5, 'create', () => this.#generate({ isFirst: true })],
      [5, 'rotate', () => this.#generate({ isFirst: false })],
      [
        1,
        'import',
        () => machine.change((wallet, node) => stageImportedKey(wallet, node, Uint8Array.of(random.below(3)))),
      ],
      [4, 'destroy', () => this.#destroy()],
      [
        2,
        'restart, reseal and destroy',
        () =>
          this.#restart()
            .then(this.#reseal.bind(this))
            .then(() => this.#destroy()),
      ],
      [2, 'rotate with a late backup', () => this.#rotateWithLateBackup()],
      [2, 'refresh', () => machine.refresh()],
      [0.5, 'abandon', () => abandonRefreshOrLostShare(machine.wallet, machine.node, machine.view().committed + 1)],
      [5, 'restart', () => this.#restart()],
      [5, 'seal', this.#addCustomer.bind(this)],
      [3, 'reseal', this.#reseal.bind(this)],
      [1, 'backups fail', () => (machine.storage = 'failing')],
      [0.5, 'backups offline', () => (machine.storage = 'offline')],
      [3, 'backups work', () => (machine.storage = 'working')],
      [3 * loss, 'recover', () => this.#recover()],
      [0.5 * loss, 'go back', () => this.#goBack()],
      [loss, 'store restored', this.#lose.bind(this, { store: 'past' })],
      [0.3 * loss, 'store lost', this.#lose.bind(this, { store: 'new' })],
      [0.6 * loss, 'disk lost', this.#lose.bind(this, { disk: 'new' })],
      [0.5 * loss, 'disk restored', this.#lose.bind(this, { disk: 'past' })],
      [0.6 * loss, 'both restored', this.#lose.bind(this, { disk: 'past', store: 'past' })],
      [0.3 * loss, 'region lost', this.#lose.bind(this, { disk: 'new', store: 'new' })],
    ]);
  }

  async play(): Promise<Outcome> {
    const machine = this.#machine;
    await this.#playEvent('create', () => this.#generate({ isFirst: true }));
    await this.#playEvent('start', () => this.#restart().then(this.#addCustomer.bind(this)));
    for (let count = 0; count < EVENTS_PER_HISTORY; count += 1) {
      const [, name, play] = this.#random.pickEvent(this.#events);
      await this.#playEvent(name, play);
    }
    machine.storage = 'working';
    const isAlive = await this.#recoverAndRotate().catch((error: unknown) => {
      this.#violations.push(`stuck: ${String(error)}`);
      return false;
    });
    return {
      log: this.#log,
      recoveries: this.#recoveries.size === 0 ? ['none needed'] : [...this.#recoveries],
      violations: this.#violations,
      retirements: this.#retirements,
      reached: [...this.#reached],
      isAlive,
    };
  }

  async #playEvent(name: string, play: () => unknown): Promise<void> {
    const machine = this.#machine;
    this.#past.push({ disk: copyOf(machine.disk), key: machine.signingKey });
    machine.kill = () => this.#random.chance(KILL_CHANCE);
    const error = await attempt(async () => await play());
    machine.kill = () => false;
    const { state, keys } = machine.disk;
    const position = `store ${machine.view().committed}, disk ${state?.committed}/${state?.decided?.epoch ?? ''} [${[...keys.keys()].join()}]`;
    this.#log.push(`${name}: ${error ?? 'done'}; ${position}, backup ${machine.findLatestBackup()?.epoch ?? 0}`);
  }

  async #recoverAndRotate(): Promise<boolean> {
    const machine = this.#machine;
    await this.#recover();
    await this.#generate({ isFirst: true });
    await this.#generate({ isFirst: false });
    const keyring = await this.#restart();
    for (const [keyId, { sealed, isUnwitnessed }] of this.#records) {
      if (opens(keyring, keyId, sealed)) continue;
      if (isUnwitnessed && machine.backups.some((backup) => opens(machine.openBackup(backup), keyId, sealed)))
        this.#reached.add('record that needs an earlier backup');
      else this.#recoveries.add('lost');
    }
    this.#addCustomer();
    return !this.#recoveries.has('lost') && keyring.current === keyring.epoch && machine.disk.keys.size === 1;
  }

  /** Follows the hints, with the latest backup. */
  async #recover(): Promise<void> {
    const machine = this.#machine;
    const backup = machine.findLatestBackup();
    const { wallet, node, disk } = machine;
    if ((disk.state?.committed ?? 0) > Math.max(machine.view().committed, backup?.epoch ?? 0)) {
      await republishShareCommitRecord(wallet, node);
      this.#recoveries.add('republish');
    }
    const { committed, epochs } = machine.view();
    const isLost = (await findShareLossError(wallet, node, epochs.get(committed) ?? committed)) !== undefined;
    if (backup !== undefined && (committed < backup.epoch || (committed === backup.epoch && isLost))) {
      await machine.restore(backup);
      this.#recoveries.add('restore');
    }
    await this.#abandonUnreadableEpochs();
    if (backup !== undefined && committed > backup.epoch && isLost) {
      await machine.restore(backup, { goBack: true });
      this.#recoveries.add('go back');
    }
    await machine.refresh();
  }

  async #abandonUnreadableEpochs(): Promise<void> {
    const { wallet, node } = this.#machine;
    const { committed, epochs } = this.#machine.view();
    for (const one of [...epochs.values()].toSorted((a, b) => a.epoch - b.epoch)) {
      if (one.epoch <= committed || hasRefreshFailed(one) || !(await findShareLossError(wallet, node, one))) continue;
      if ((await attempt(() => abandonRefreshOrLostShare(wallet, node, one.epoch))) === undefined)
        this.#recoveries.add('abandon');
    }
  }

  /** A person picks any backup, which must not cost a key. */
  async #goBack(): Promise<void> {
    const { backups } = this.#machine;
    if (backups.length > 0) await this.#machine.restore(this.#random.pick(backups), { goBack: true });
  }

  #generate(options: { readonly isFirst: boolean }): Promise<void> {
    return this.#machine.change((wallet, node) => stageGeneratedKey(wallet, node, options));
  }

  /** The program restarts between the commit and the backup. */
  async #rotateWithLateBackup(): Promise<void> {
    const machine = this.#machine;
    machine.storage = 'failing';
    await attempt(() => this.#generate({ isFirst: false }));
    await attempt(() => this.#restart());
    machine.storage = 'working';
    await machine.refresh();
  }

  /** A person picks any recent version. The program may go on sealing after its report. */
  async #destroy(): Promise<void> {
    const keyring = this.#program?.keyring;
    if (keyring === undefined) return;
    const counted = keyring.createUsageReport([...this.#records.values()].map(({ sealed }) => sealed));
    const { version } = this.#random.pick(keyring.versions.slice(-3));
    const report = { ...counted, records: { [version]: 0, ...counted.records } };
    await this.#machine.change((wallet, node) => stageDestruction(wallet, node, [version], { report, by: 'Ann' }));
    this.#reached.add('version destroyed');
  }

  async #restart(): Promise<Keyring> {
    const machine = this.#machine;
    this.#program = undefined;
    const contents = await machine.boot();
    const newest = contents.keys.findLast(({ imported }) => !imported)?.version;
    const keyring = createKeyring(this.#isCareless ? { ...contents, current: newest } : contents);
    const isBehind = keyring.epoch < (machine.findLatestBackup()?.epoch ?? 0);
    this.#program = { keyring, isUnwitnessed: isBehind && machine.storage === 'offline' };
    if (keyring.current !== newest) this.#reached.add('version withheld');
    if (keyring.current === undefined) return keyring;
    const probe = keyring.seal('probe', Buffer.from('probe'));
    if (!machine.backups.some((backup) => opens(machine.openBackup(backup), 'probe', probe)))
      this.#violations.push(`version ${keyring.current} was offered without a backup`);
    return keyring;
  }

  #seal(keyId: string): void {
    const { keyring, isUnwitnessed = false } = this.#program ?? {};
    if (keyring?.current === undefined) return;
    const key = Buffer.from(keyring.getKey(keyring.current)).toString('hex');
    if ((this.#sealingKeys.get(keyring.current) ?? key) !== key)
      this.#violations.push(`version ${keyring.current} sealed with two keys`);
    this.#sealingKeys.set(keyring.current, key);
    this.#records.set(keyId, { sealed: keyring.seal(keyId, Buffer.from(keyId)), isUnwitnessed });
  }

  #addCustomer(): void {
    this.#seal(`customer-${this.#records.size}`);
  }

  #reseal(): void {
    const keyring = this.#program?.keyring;
    for (const [keyId, { sealed }] of this.#records) if (keyring && opens(keyring, keyId, sealed)) this.#seal(keyId);
  }

  /** The program survives the loss of the store. */
  #lose({ disk, store }: { disk?: 'new' | 'past'; store?: 'new' | 'past' }): void {
    const machine = this.#machine;
    const past = this.#past.filter(({ key }) => disk !== 'past' || key === machine.signingKey);
    const { envelopes, statements, state, record, keys } = copyOf(this.#random.pick(past).disk);
    if (store === 'past') Object.assign(machine.disk, { envelopes, statements });
    if (store === 'new') Object.assign(machine.disk, { envelopes: [], statements: [] });
    if (disk === 'past') Object.assign(machine.disk, { state, record, keys });
    if (disk === 'new') machine.replaceDisk();
    if (disk !== undefined) this.#program = undefined;
  }

  /** The only epochs that may go without a later backup are those that never had one. */
  #checkRetirement(epoch: number): void {
    const { backups } = this.#machine;
    this.#retirements += 1;
    if (backups.some((one) => one.epoch === epoch) && !backups.some((one) => one.epoch > epoch))
      this.#violations.push(`epoch ${epoch} was destroyed before a later backup`);
  }
}

function opens(keyring: Keyring, keyId: string, sealed: Uint8Array): boolean {
  try {
    return Buffer.from(keyring.open(keyId, sealed)).toString() === keyId;
  } catch {
    return false;
  }
}
