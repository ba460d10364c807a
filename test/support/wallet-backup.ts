import { execFile } from 'node:child_process';
import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect } from 'vitest';
import { deriveVerificationWords, parseCeremonyInvitation } from '../../src/ceremony-protocol/messages/invitation.ts';
import { type SimulatedCustodian, getSimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';
import { atThisEnd } from './at-end.ts';
import { temporaryFolder } from './cluster.ts';
import { madeUpCustodians } from './custodians.ts';
import { gnupgHome } from './gnupg.ts';
import { waitUntil } from './wait.ts';
import type { Outcome, WalletFixture } from './wallet-fixture.ts';
import type { NodeName } from './wallet.ts';

/** The custodians of the nodes' backups, with real keys, and the folders of these backups. */

const CUSTODIANS = { north: ['Anna', 'Bert', 'Cora'], south: ['Dora', 'Emil'] } as const;

export class BackupCustodians {
  #people: readonly SimulatedCustodian[] = [];
  /** A GnuPG home with every custodian's key, as on a machine at which all of them plug their cards in. */
  env: Readonly<Record<string, string>> = {};

  async create(): Promise<this> {
    this.#people = await madeUpCustodians(...CUSTODIANS.north, ...CUSTODIANS.south);
    const home = await gnupgHome();
    atThisEnd(() => home.remove());
    for (const person of this.#people) {
      const file = join(person.folder, 'secret.pgp');
      await gpg(person, '--output', file, '--export-secret-keys');
      await home.gpg('--import', file);
    }
    this.env = { GNUPGHOME: home.path };
    return this;
  }

  person(name: string): SimulatedCustodian {
    return getSimulatedCustodian(this.#people, name);
  }

  /** A node's `backup` in quorate.yaml. */
  describe(node: NodeName, copies: readonly unknown[], names: readonly string[] = CUSTODIANS[node]) {
    const custodians = names.map((name) => {
      const { pgpFile, fingerprint, sshFingerprint } = this.person(name);
      return { name, pgp: { file: pgpFile, fingerprint }, ssh: { fingerprint: sshFingerprint } };
    });
    return { threshold: 2, custodians, copies };
  }

  /** Creates a folder for the backups of both nodes, and the nodes' settings that name it. */
  async plan() {
    const storage = await createStorage();
    const settings = (node: NodeName) => ({ backup: this.describe(node, [storage]) });
    return { storage, nodes: { north: settings('north'), south: settings('south') } };
  }

  /** A custodian's piece in hexadecimal. */
  async readPiece(backup: string, name: string): Promise<string> {
    return (await gpg(this.person(name), '--decrypt', piecePath(backup, name))).trim();
  }

  /** Runs `ceremony join` with the custodian's own keys. @returns also the file of the receipt. */
  async join(
    wallet: WalletFixture,
    name: string,
    invitation: string,
    ...more: readonly string[]
  ): Promise<Outcome & { readonly receipt: string }> {
    const { sshKeyFile, gnupgHome: home } = this.person(name);
    const words = deriveVerificationWords(parseCeremonyInvitation(await readFile(invitation, 'utf8'))).join(' ');
    const receipt = wallet.path(`${name}-${basename(invitation, '.invitation')}.receipt`);
    const options = ['--as', name, '--key', sshKeyFile, '--words', words, '--receipt', receipt, ...more];
    return { ...(await wallet.run(['ceremony', 'join', invitation, ...options], { GNUPGHOME: home })), receipt };
  }
}

/** The same custodians for all tests of a file. */
export function sharedCustodians(): BackupCustodians {
  const custodians = new BackupCustodians();
  beforeAll(async () => {
    await custodians.create();
  });
  return custodians;
}

async function gpg({ gnupgHome: home }: SimulatedCustodian, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)('gpg', ['--homedir', home, '--batch', '--quiet', ...args])).stdout;
}

/** Creates a folder on another file system than the nodes' folders, which are in /dev/shm. */
export const createStorage = (): Promise<string> => temporaryFolder('/tmp');

export const piecePath = (backup: string, name: string): string => join(backup, 'pieces', `${name.toLowerCase()}.pgp`);

/** The options that give these custodians' files to a restore. */
export const pieceOptions = (backup: string, ...names: readonly string[]): string[] =>
  names.flatMap((name) => ['--share-file', piecePath(backup, name)]);

export async function listBackups(storage: string, node: NodeName, epoch: number): Promise<string[]> {
  const names = await readdir(storage);
  return names.filter((name) => name.includes(`-${node}-epoch-${epoch}-`)).map((name) => join(storage, name));
}

/** The only backup of a node's epoch in a folder. */
export async function findBackup(storage: string, node: NodeName, epoch: number): Promise<string> {
  const found = await listBackups(storage, node, epoch);
  expect(found).toHaveLength(1);
  return found[0] ?? '';
}

/** Copies a backup, for a test that changes it. */
export async function copyBackup(backup: string): Promise<string> {
  const copy = join(await temporaryFolder(), basename(backup));
  await cp(backup, copy, { recursive: true });
  return copy;
}

/** Flips one bit in the middle of a file. */
export async function damageFile(file: string): Promise<void> {
  const bytes = await readFile(file);
  const middle = bytes.length >> 1;
  bytes.writeUInt8(bytes.readUInt8(middle) ^ 1, middle);
  await writeFile(file, bytes);
}

/** Waits for an invitation in the folder of `--remote`, other than the earlier ones. */
export function waitForInvitation(handover: string, ...earlier: readonly string[]): Promise<string> {
  return waitUntil('there is a new invitation', async () => {
    const files = (await readdir(handover).catch(() => [])).map((name) => join(handover, name));
    return files.find((file) => file.endsWith('.invitation') && !earlier.includes(file));
  });
}
