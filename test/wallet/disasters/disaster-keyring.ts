import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { copyFile, rm, writeFile } from 'node:fs/promises';
import type { Ended, Running } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';
import { runProgram } from '../library/run-program.ts';
import { encodeMessage, PLATFORM_NODE, verifySignature } from '../programs/driver.ts';
import { assertDone, onAllNodes, type PlayedWallet } from './disaster-wallet.ts';
import { type NodeName, NODES } from './site.ts';

/** The keyrings of two platform nodes, whose databases hold their customers' sealed FROST shares. */
export class PlayedKeyring {
  /** The keyring's entry in quorate.yaml, with its clusters, homes and backups. */
  readonly wallet: PlayedWallet;
  /** Each customer's public key, as the MPC program printed it. */
  readonly #customers = new Map<string, string>();

  private constructor(wallet: PlayedWallet) {
    this.wallet = wallet;
  }

  /** Creates both keyrings, and one customer's key under version 1. */
  static async create(wallet: PlayedWallet): Promise<PlayedKeyring> {
    const keyring = new PlayedKeyring(wallet);
    await onAllNodes((node) => keyring.start('create', [], node).ended.then(assertDone));
    await keyring.addCustomer();
    return keyring;
  }

  /** Starts `quorate keyring VERB` on a node. */
  start(verb: string, args: readonly string[] = [], node: NodeName = 'north'): Running {
    return this.wallet.start('keyring', verb, this.wallet.name, '--node', node, '--home', node, ...args);
  }

  /** Boots the nodes' programs for the duration of `work`. */
  async withPrograms<T>(nodes: readonly NodeName[], work: () => Promise<T>): Promise<T> {
    const running = nodes.map((node) => ({
      node,
      program: this.wallet.boot(node, this.#argv(node, 'serve', '--database', this.#locateDatabase(node))),
    }));
    try {
      for (const { node, program } of running) {
        const isListening = (): boolean => existsSync(this.#locateSocket(node));
        await waitUntil(`${node}'s program listens or exits`, () => isListening() || program.child.exitCode !== null);
        if (!isListening()) assertDone(await program.ended);
      }
      return await work();
    } finally {
      for (const { node, program } of running) {
        program.child.kill('SIGKILL');
        await program.ended;
        await rm(this.#locateSocket(node), { force: true });
      }
    }
  }

  /** Sends a request to a running program. */
  async ask(node: NodeName, ...request: readonly string[]): Promise<string> {
    return assertDone(await runProgram(this.#argv(node, ...request))).stdout.trim();
  }

  async addCustomer(): Promise<void> {
    const keyId = `customer-${this.#customers.size + 1}`;
    const publicKey = await this.withPrograms(NODES, () =>
      this.#askBoth('create', keyId, '--nodes', NODES.join(), '--threshold', '2'),
    );
    this.#customers.set(keyId, publicKey);
  }

  /** Boots north, and asserts that it opens every record. @returns the version with which it seals. */
  assertRecordsOpen(meanwhile?: () => Promise<unknown>): Promise<number> {
    return this.withPrograms(['north'], async () => {
      for (const [keyId, publicKey] of this.#customers)
        assert.equal(await this.ask('north', 'public-key', keyId), publicKey);
      await meanwhile?.();
      return Number((await this.ask('north', 'status')).split(' ').at(-1));
    });
  }

  /** Has north's running program reseal its records. @returns the arguments that destroy a version with its report. */
  async reseal(version: number): Promise<string[]> {
    await this.ask('north', 'reseal');
    await writeFile(this.wallet.path('usage.json'), await this.ask('north', 'usage'));
    return ['--key-version', String(version), '--usage', 'usage.json', '--as', 'Ann', '--yes'];
  }

  /** Restarts north's program, reseals its records, and destroys a version. */
  destroy(version: number): Promise<Ended> {
    return this.withPrograms(['north'], async () => this.start('destroy', await this.reseal(version)).ended);
  }

  /** Copies north's database off its machine, and returns the function that copies it back. */
  async backUpDatabase(): Promise<() => Promise<void>> {
    const copy = this.wallet.path(`${randomUUID()}.db`);
    await copyFile(this.#locateDatabase('north'), copy);
    return () => copyFile(copy, this.#locateDatabase('north'));
  }

  async assertHealthy(): Promise<void> {
    assertDone(await this.wallet.operator('verify'));
    await onAllNodes((node) => this.wallet.on(node, 'verify').then(assertDone));
  }

  /** Whether the nodes sign for every customer so that OpenSSL accepts it under the customer's first public key. */
  canSign(): Promise<boolean> {
    const text = `payment ${randomUUID()}`;
    return this.withPrograms(NODES, async () => {
      for (const [keyId, publicKey] of this.#customers) {
        const signature = await this.#askBoth('sign', keyId, encodeMessage('frost', text));
        if (!verifySignature('frost', publicKey, text, signature)) return false;
      }
      return true;
    }).catch((error: unknown) => {
      if (error instanceof assert.AssertionError) return false;
      throw error;
    });
  }

  async #askBoth(...request: readonly string[]): Promise<string> {
    const { mailbox, timeoutSeconds } = this.wallet.newRun();
    const run = ['--mailbox', mailbox, '--timeout', String(timeoutSeconds)];
    return (await onAllNodes((node) => this.ask(node, ...request, ...run))).north;
  }

  #argv(node: NodeName, ...args: readonly string[]): string[] {
    return [process.execPath, PLATFORM_NODE, ...args, '--socket', this.#locateSocket(node)];
  }

  /** The database is in the node's home, so that it is lost with the machine. */
  #locateDatabase(node: NodeName): string {
    return this.wallet.path(node, 'customers.db');
  }

  #locateSocket(node: NodeName): string {
    return this.wallet.path(`${node}.sock`);
  }
}
