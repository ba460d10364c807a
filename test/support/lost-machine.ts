import { appendFile, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import { parse } from 'yaml';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { createKeyring } from '../../src/wallet/library/keyring.ts';
import { initialisedCluster, temporaryFolder } from './cluster.ts';
import { at } from './http.ts';
import { type BackupCustodians, createStorage, listBackups, pieceOptions, sharedCustodians } from './wallet-backup.ts';
import { type Clusters, type Outcome, succeed, WalletFixture } from './wallet-fixture.ts';
import { type NodeName, NODES } from './wallet.ts';

/** Several wallets in one quorate.yaml, whose node north is lost with its machine. */

type Fields = Readonly<Record<string, unknown>>;

/** Changes to north's entry in one wallet. */
type NorthSettings = Fields;

/** In place of a wallet's settings: a keyring, whose keys `Site.refresh` creates or rotates. */
export const KEYRING: NorthSettings = {};

interface HandedKeyring {
  readonly name: string;
  readonly epoch: number;
  readonly challenge: string;
  readonly current: number;
  readonly keys: readonly { readonly version: number; readonly imported: boolean; readonly key: string }[];
}

export class Site {
  readonly wallets: readonly [WalletFixture, ...WalletFixture[]];
  /** Runs commands, and resolves paths in the folder with quorate.yaml. */
  readonly desk: WalletFixture;
  readonly storage: string;
  /** North's latest share of each wallet, in base64. */
  readonly shares = new Map<string, string>();
  /** The SecretIDs that the lost machine had. */
  readonly lostSecretIds = new Map<string, string>();

  /** The names of the keyrings. */
  readonly keyrings = new Set<string>();

  constructor(wallets: Site['wallets'], storage: string) {
    this.wallets = wallets;
    [this.desk] = wallets;
    this.storage = storage;
  }

  get names(): string[] {
    return this.wallets.map(({ name }) => name);
  }

  async refresh(wallets: readonly WalletFixture[] = this.wallets): Promise<void> {
    for (const wallet of wallets) {
      const { name } = wallet;
      if (this.keyrings.has(name)) {
        const verb = this.shares.has(name) ? 'rotate' : 'create';
        await succeed(wallet.run(wallet.words('north', verb).with(0, 'keyring')));
        this.shares.set(name, JSON.stringify(await this.bootKeyring(name)));
      } else this.shares.set(name, (await wallet.commit()).north);
    }
  }

  /** North's keyring as a boot hands it over. */
  async bootKeyring(name: string): Promise<HandedKeyring> {
    const file = join(await temporaryFolder('/dev/shm'), 'keyring.json');
    const home = ['--node', 'north', '--home', this.desk.path('north')];
    await succeed(this.desk.run(['node', 'boot', name, ...home, '--wait', '0', '--output', file]));
    return at(JSON.parse(await readFile(file, 'utf8')), 'keyring') as HandedKeyring;
  }

  /** Seals a record with the keyring's current version, and adds it to a samples file. @returns the file. */
  async addSample(name: string): Promise<string> {
    const { keys, ...handed } = await this.bootKeyring(name);
    const decoded = keys.map((one) => ({ ...one, key: Buffer.from(one.key, 'base64') }));
    const sealed = createKeyring({ ...handed, node: 'north', keys: decoded }).seal('customer', Buffer.from('share'));
    const file = this.desk.path(`${name}.jsonl`);
    await appendFile(
      file,
      `${JSON.stringify({ keyId: 'customer', sealed: Buffer.from(sealed).toString('base64') })}\n`,
    );
    return file;
  }

  /** Deletes north's folder and its SecretID files. */
  async loseMachine(): Promise<void> {
    for (const file of await readdir(this.desk.folder)) {
      const [, name] = /^(.+)-north\.secret-id$/.exec(file) ?? [];
      if (name === undefined) continue;
      this.lostSecretIds.set(name, await readFile(this.desk.path(file), 'utf8'));
      await rm(this.desk.path(file));
    }
    for (const path of ['north', 'records', 'handover'])
      await rm(this.desk.path(path), { recursive: true, force: true });
  }

  words(node: NodeName, ...more: readonly string[]): string[] {
    return ['node', 'recover', '--node', node, '--home', this.desk.path(node), ...more];
  }

  recover(...more: readonly string[]): Promise<Outcome> {
    return this.desk.run(this.words('north', '--yes', '--format', 'json', ...more));
  }

  async findBackup(name: string, epoch: number, node: NodeName = 'north'): Promise<string> {
    const found = (await listBackups(this.storage, node, epoch)).filter((one) => one.includes(`/${name}-${node}-`));
    expect(found).toHaveLength(1);
    return found[0] ?? '';
  }

  /** The files of Anna and Cora for the first wallet's backup. */
  async pieces(epoch: number): Promise<string[]> {
    return pieceOptions(await this.findBackup(this.desk.name, epoch), 'Anna', 'Cora');
  }

  /** The wallets for which a SecretID of the lost machine logs in. */
  async listLostLogins(): Promise<string[]> {
    const valid: string[] = [];
    for (const [name, secretId] of this.lostSecretIds) {
      const body = { role_id: `${name}-north`, secret_id: secretId };
      if ((await this.desk.asRoot('north', 'POST', 'auth/approle/login', body)).status === 200) valid.push(name);
    }
    return valid;
  }

  readConfig(): Promise<string> {
    return readFile(this.desk.path('quorate.yaml'), 'utf8');
  }

  async readFormerKeys(name: string): Promise<unknown> {
    return at(parse(await this.readConfig()), 'wallets', name, 'nodes', 'north', 'former-signing-keys');
  }

  async findRecord(): Promise<string> {
    const names = (await readdir(this.desk.path('records'))).filter((name) => /^\d.*-recover-node-\w+$/.test(name));
    expect(names).toHaveLength(1);
    return this.desk.path('records', names[0] ?? '');
  }

  async expectSharesBoot(wallets: readonly WalletFixture[] = this.wallets): Promise<void> {
    for (const wallet of wallets) {
      const { name } = wallet;
      const booted = this.keyrings.has(name)
        ? JSON.stringify(await this.bootKeyring(name))
        : (await wallet.bootShare('north')).share;
      expect(booted).toBe(this.shares.get(name));
    }
  }
}

/** Starts two clusters for a test file. `createSite` sets up one wallet without shares for each of its arguments. */
export function siteFactory(): {
  readonly custodians: BackupCustodians;
  readonly createSite: (first: NorthSettings, ...others: readonly NorthSettings[]) => Promise<Site>;
} {
  const custodians = sharedCustodians();
  let clusters: Clusters;
  let count = 0;
  beforeAll(async () => {
    const [north, south] = await Promise.all([initialisedCluster({ peers: 1 }), initialisedCluster({ peers: 1 })]);
    clusters = { north, south };
  });
  const createSite = async (...settings: readonly NorthSettings[]): Promise<Site> => {
    const [folder, storage] = await Promise.all([temporaryFolder('/dev/shm'), createStorage()]);
    const wallets = settings.map(() => new WalletFixture(`wallet${(count += 1)}`, folder, clusters));
    const site = new Site(wallets as [WalletFixture], storage);
    for (const node of NODES)
      await writeFile(site.desk.path(`${node}.token`), clusters[node].rootToken, { mode: 0o600 });
    const entries: Record<string, unknown> = {};
    for (const [index, wallet] of wallets.entries()) {
      const { name } = wallet;
      wallet.env = custodians.env;
      for (const node of NODES) {
        const { json } = await succeed(wallet.operator('enroll', '--home', wallet.path(node)));
        wallet.keys[node] = String(at(json, 'signingKey'));
      }
      const describe = (node: NodeName): Fields => ({
        auth: { 'method': 'approle', 'role-id': `${name}-${node}`, 'secret-id-file': `${name}-${node}.secret-id` },
        role: { 'method': 'approle', 'secret-id-uses': 0, 'secret-id-ttl': '0s' },
        backup: custodians.describe(node, [storage]),
      });
      const nodes = { north: { ...describe('north'), ...settings[index] }, south: describe('south') };
      if (settings[index] === KEYRING) site.keyrings.add(name);
      const kind = site.keyrings.has(name) ? { kind: 'keyring' } : {};
      entries[name] = at(wallet.describe({ nodes, wallet: kind }), 'wallets', name);
    }
    await writeFile(site.desk.path('quorate.yaml'), renderYaml({ ...site.desk.describe(), wallets: entries }));
    for (const wallet of wallets) await succeed(wallet.operator('setup', '--yes', '--secret-ids', '.'));
    return site;
  };
  return { custodians, createSite };
}
