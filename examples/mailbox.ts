import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { deserialize, serialize } from 'node:v8';

/*
 * The network of the example: the nodes exchange messages as files in a shared folder, a new one for each run.
 *
 * A real node uses mutual TLS instead (docs/node-tls.md). The messages of a key generation or refresh are secret, and a
 * user who can read this folder during a run can compute key shares.
 */

const POLL_INTERVAL_MS = 10;

export interface MailboxOptions {
  readonly folder: string;
  /** The longest wait for the messages of one round. */
  readonly timeoutMs: number;
}

export class Mailbox {
  readonly #options: MailboxOptions;
  readonly #node: string;
  readonly #peers: readonly string[];
  readonly #files: string[] = [];

  /** Runs a protocol as `node`, one of `participants`. After a failure, the peers stop without waiting. */
  static async run<T>(
    options: MailboxOptions,
    node: string,
    participants: readonly string[],
    protocol: (mailbox: Mailbox) => Promise<T>,
  ): Promise<T> {
    mkdirSync(options.folder, { recursive: true, mode: 0o700 });
    const mailbox = new Mailbox(options, node, participants);
    try {
      return await protocol(mailbox);
    } catch (error) {
      mailbox.#abort();
      throw error;
    }
  }

  private constructor(options: MailboxOptions, node: string, participants: readonly string[]) {
    this.#options = options;
    this.#node = node;
    this.#peers = participants.filter((name) => name !== node);
  }

  /** Sends each peer a separate message, and returns the peers' messages of this round, by sender. */
  async exchange<T>(round: string, createMessage: (peer: string) => T): Promise<Map<string, T>> {
    for (const peer of this.#peers) {
      const file = this.#locate(round, this.#node, peer);
      this.#files.push(file, `${file}.tmp`, this.#locate(round, peer, this.#node));
      // Renamed into place, so that the peer never reads half a message.
      writeFileSync(`${file}.tmp`, serialize(createMessage(peer)), { mode: 0o600, flag: 'wx' });
      renameSync(`${file}.tmp`, file);
    }
    const deadline = performance.now() + this.#options.timeoutMs;
    const messages = new Map<string, T>();
    for (const peer of this.#peers) messages.set(peer, (await this.#receive(round, peer, deadline)) as T);
    return messages;
  }

  /** Sends all peers the same message, and returns the peers' messages of this round, by sender. */
  broadcast<T>(round: string, message: T): Promise<Map<string, T>> {
    return this.exchange(round, () => message);
  }

  /** Throws unless every peer has the same values as this node. */
  async agree(round: string, values: Readonly<Record<string, unknown>>): Promise<void> {
    for (const [peer, theirs] of await this.broadcast(round, values)) {
      const different = Object.keys(values).filter((key) => !isDeepStrictEqual(values[key], theirs[key]));
      if (different.length > 0) throw new Error(`${peer} and ${this.#node} disagree on: ${different.join(', ')}`);
    }
  }

  async #receive(round: string, peer: string, deadline: number): Promise<unknown> {
    const file = this.#locate(round, peer, this.#node);
    while (!existsSync(file)) {
      const failed = this.#peers.find((name) => existsSync(this.#locate('aborted', name)));
      if (failed !== undefined) throw new Error(`${failed} aborted the run; start again with a new mailbox`);
      if (performance.now() > deadline) throw new Error(`timed out waiting for ${peer} in round "${round}"`);
      await setTimeout(POLL_INTERVAL_MS);
    }
    const bytes = readFileSync(file);
    // A message may be secret, so it stays no longer than necessary.
    rmSync(file, { force: true });
    return deserialize(bytes);
  }

  #abort(): void {
    for (const file of this.#files) rmSync(file, { force: true });
    writeFileSync(this.#locate('aborted', this.#node), '');
  }

  #locate(...parts: string[]): string {
    return join(this.#options.folder, parts.map(encodeURIComponent).join('+'));
  }
}
