import { constants, openSync, statSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { CorruptArchiveError } from '../../core/files/decompress.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { AuditLogParser, type AuditEntryWithTimestamp } from '../../vault/audit/parser.ts';
import { decodeAuditLogStream } from '../../vault/audit/read.ts';

/** A pipe holds 64 KiB, so a busy writer needs a moment to refill it. */
const REFILL_WAIT_MS = 20;

/** Opens a named pipe, as from `<(kubectl logs -f POD)`, without blocking. Undefined for all other files. */
export function openNamedPipe(path: string): Readable | undefined {
  try {
    if (statSync(path, { throwIfNoEntry: false })?.isFIFO() !== true) return undefined;
    return new Socket({ fd: openSync(path, constants.O_RDONLY | constants.O_NONBLOCK), writable: false });
  } catch (error) {
    throw toFileError(path, error);
  }
}

/** A log that arrives through a pipe, as from `kubectl logs -f`. It has no position to resume from. */
export class LogStreamFollower {
  readonly #name: string;
  readonly #chunks: AsyncGenerator<Buffer, undefined>;
  readonly #parser = new AuditLogParser();
  #isReading = false;
  /** The result of the last read, until `next` returns it. */
  #result: { readonly entries: readonly AuditEntryWithTimestamp[] } | { readonly error: unknown } | undefined;
  #wake: AbortController | undefined;
  #hasEnded = false;
  #isLost = false;

  constructor(name: string, stream: AsyncIterable<Buffer>) {
    this.#name = name;
    this.#chunks = decodeAuditLogStream(stream);
  }

  /** Returns the next entries, or undefined if none have arrived. @throws QuorateError as files do. */
  async next(): Promise<readonly AuditEntryWithTimestamp[] | undefined> {
    if (this.#result === undefined && !this.#hasEnded) {
      this.#wake = new AbortController();
      if (!this.#isReading) void this.#read();
      await pause(REFILL_WAIT_MS, undefined, { signal: this.#wake.signal }).catch(() => undefined);
    }
    const result = this.#result;
    this.#result = undefined;
    if (result !== undefined && 'error' in result) throw toFileError(this.#name, result.error);
    return result?.entries;
  }

  get state(): 'there' | 'ended' {
    return this.#hasEnded && this.#result === undefined ? 'ended' : 'there';
  }

  /** Whether compressed input broke off since the last call. */
  takeLost(): boolean {
    const isLost = this.#isLost;
    this.#isLost = false;
    return isLost;
  }

  takeUnreadable(): number {
    return this.#parser.takeUnreadable();
  }

  async #read(): Promise<void> {
    this.#isReading = true;
    try {
      const { value } = await this.#chunks.next();
      this.#hasEnded = value === undefined;
      this.#result = { entries: value === undefined ? this.#parser.end() : this.#parser.push(value) };
    } catch (error) {
      this.#hasEnded = true;
      this.#isLost = error instanceof CorruptArchiveError;
      this.#result = this.#isLost ? { entries: [] } : { error };
    }
    this.#isReading = false;
    this.#wake?.abort();
  }
}
