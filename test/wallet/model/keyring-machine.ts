import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { QuorateError } from '../../../src/core/errors.ts';
import { restoreShare, stageShareFromBackup } from '../../../src/wallet/backup/restore.ts';
import { runRefreshSteps } from '../../../src/wallet/commands/shares/refresh-loop.ts';
import { serialiseKeyring } from '../../../src/wallet/keyring/handover.ts';
import { decodeKeyringKeys } from '../../../src/wallet/keyring/keys.ts';
import { assertNoLaterKeyringBackup } from '../../../src/wallet/keyring/later-backup.ts';
import { createKeyring, type Keyring, type KeyringContents } from '../../../src/wallet/library/keyring.ts';
import { publishBackupReport } from '../../../src/wallet/shares/backup-reports.ts';
import { stripShareSalt } from '../../../src/wallet/shares/envelope.ts';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import type { MpcNode } from '../../../src/wallet/shares/mpc-node-types.ts';
import { getNodeWallet } from '../../../src/wallet/shares/node-sets.ts';
import {
  type BackupReport,
  computeWalletState,
  type ShareEpochState,
  verifyStatementAndGetShareEpoch,
  type Wallet,
  type WalletState,
} from '../../../src/wallet/shares/share-version-state.ts';
import { Crash, type Disk, nodeOver } from '../shares/simulated-wallet.ts';
import { newKey, openerFor, signerFor } from './fast-crypto.ts';
import { createBackupReport, createModelBackup, HASH, type ModelBackup } from './platform.ts';

/* One node's keyring in memory, with the product's own steps, as its commands combine them. */

const NAME = 'customers';
const NODE = 'north';

type Handover = Omit<KeyringContents, 'node' | 'keys'> & {
  readonly keys: readonly { readonly version: number; readonly imported: boolean; readonly key: string }[];
};

export class KeyringMachine {
  readonly disk: Disk;
  readonly backups: ModelBackup[] = [];
  /** `failing` passes the check before a commit, and then takes no backup. */
  storage: 'working' | 'failing' | 'offline' = 'working';
  /** Asked before and after every durable effect. */
  kill: () => boolean = () => false;
  /** Called before the key of an epoch is destroyed. */
  onDestroy: (epoch: number) => void = () => undefined;
  /** An empty folder stands for each backup, because the product detects a rollback by the folders' names. */
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
    const nodes = new Map([NODE, 'south'].map((name) => [name, newKey()]));
    const backups = new Map([[NODE, HASH]]);
    const wallet = getNodeWallet<Wallet>({ name: NAME, kind: 'keyring', threshold: 2, nodes, backups }, NODE);
    this.disk = { wallet, state: { committed: 0 }, envelopes: [], statements: [], keys: new Map() };
  }

  get wallet(): Wallet {
    return this.disk.wallet;
  }

  get signingKey(): string {
    return this.wallet.nodes.get(NODE) ?? '';
  }

  get node(): MpcNode {
    const base = nodeOver(NODE, this.disk, signerFor(this.signingKey), () => this.kill(), { newKey, openerFor });
    const node: MpcNode = {
      ...base,
      keys: {
        ...base.keys,
        destroy: (epoch) => {
          if (this.disk.keys.has(epoch)) this.onDestroy(epoch);
          return base.keys.destroy(epoch);
        },
      },
      checkBackup: (committed) => this.#assertNoLaterBackup(committed),
      backUp: (epoch) => this.#backUp(node, epoch),
    };
    return node;
  }

  view(): WalletState {
    return computeWalletState(this.wallet, this.disk.statements);
  }

  /** `shares refresh --node`. */
  async refresh(): Promise<void> {
    await runRefreshSteps(this.wallet, this.node);
  }

  /** `keyring create`, `rotate`, `import` or `destroy`. */
  async change(stage: (wallet: Wallet, node: MpcNode) => Promise<unknown>): Promise<void> {
    await this.refresh();
    await stage(this.wallet, this.node);
    await this.refresh();
  }

  /** `node boot`, which offline backup storage does not stop. */
  async boot(): Promise<KeyringContents> {
    if (this.storage !== 'offline') await this.#assertNoLaterBackup(this.view().committed);
    const [loaded] = (await loadSharesAtNodeBoot(this.wallet, this.node)).shares;
    const handover = JSON.parse(new TextDecoder().decode(serialiseKeyring(loaded))) as Handover;
    const keys = handover.keys.map((one) => ({ ...one, key: Buffer.from(one.key, 'base64') }));
    return { ...handover, node: NODE, keys };
  }

  /** `shares restore`, with the ceremony's checks of the backup's epoch. */
  async restore({ epoch, manifest, salted }: ModelBackup, { goBack = false } = {}): Promise<void> {
    const stored = this.view().epochs.get(epoch)?.commit;
    if (stored !== undefined && !manifest.statements.some(({ text }) => text === stored))
      throw new QuorateError('backup-invalid', 'the store has another commit record of this epoch');
    if (epoch < Math.max(this.view().committed, this.disk.state?.committed ?? 0) !== goBack)
      throw new QuorateError('usage', 'only --go-back takes an earlier epoch');
    await (goBack ? stageShareFromBackup : restoreShare)(this.wallet, this.node, manifest, salted);
    if (goBack) await this.refresh();
  }

  findLatestBackup(): ModelBackup | undefined {
    return this.backups.toSorted((a, b) => a.epoch - b.epoch).at(-1);
  }

  /** Opens a backup, as custodians can without quorate. */
  openBackup({ epoch, manifest: { header }, salted }: ModelBackup): Keyring {
    const keys = decodeKeyringKeys(header, stripShareSalt(salted));
    return createKeyring({ name: NAME, node: NODE, epoch, challenge: HASH, keys });
  }

  /** A new disk has a new signing key, which the operator pins as `shares replace-key` does. */
  replaceDisk(): void {
    const { wallet } = this;
    const lastEpoch = Math.max(
      0,
      ...this.disk.statements.map((one) => verifyStatementAndGetShareEpoch(wallet, one) ?? 0),
      ...this.backups.map(({ epoch }) => epoch),
    );
    const formerKeys = [...(wallet.formerKeys ?? []), { node: NODE, key: this.signingKey, lastEpoch }];
    const replaced = { ...wallet, nodes: new Map([[NODE, newKey()]]), formerKeys };
    Object.assign(this.disk, { wallet: replaced, state: { committed: 0 }, record: [], keys: new Map() });
  }

  #assertNoLaterBackup(committed: number): Promise<void> {
    const folder = this.storage === 'offline' ? join(this.#folder, 'unmounted') : this.#folder;
    return assertNoLaterKeyringBackup({ name: NAME, node: NODE, committed }, [folder]);
  }

  async #backUp(node: MpcNode, epoch: ShareEpochState): Promise<BackupReport> {
    const report = createBackupReport(this.wallet, epoch);
    if (this.storage !== 'working') {
      const { manifest: _, ...failure } = report;
      await publishBackupReport(this.wallet, node, { ...failure, copies: [] });
      throw new QuorateError('file-invalid', 'the backup storage failed');
    }
    if (!this.backups.some(({ manifest }) => manifest.statements.some(({ text }) => text === epoch.commit))) {
      const backup = await createModelBackup(this.wallet, node, epoch);
      if (this.kill()) throw new Crash();
      this.backups.push(backup);
      mkdirSync(join(this.#folder, `${NAME}-${NODE}-epoch-${epoch.epoch}-${this.backups.length}`));
      if (this.kill()) throw new Crash();
    }
    return report;
  }
}
