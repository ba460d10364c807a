import { QuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import { formatCount } from '../../core/text-layout.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import type { RecordLine } from './events.ts';
import { FIRST_LINE_PREVIOUS_HASH, canonicalJson, validateRecordLine, sha256 } from './line-format.ts';

/** Far larger than any real record: a million events of a few hundred bytes. */
const MAX_RECORD_BYTES = 512 << 20;

interface RecordProblem {
  /** The line number, starting at 1. */
  readonly line: number;
  readonly kind: 'form' | 'schema' | 'canonical' | 'sequence' | 'chain' | 'mode' | 'order' | 'torn';
  readonly message: string;
}

export interface ParsedRecord {
  readonly bytes: Uint8Array;
  /** The lines that satisfy the schema. */
  readonly lines: readonly RecordLine[];
  /** All problems found. A record without any is intact and unaltered up to `head`. */
  readonly faults: readonly RecordProblem[];
  /** Anomalies that are not errors, such as a clock that went back. */
  readonly notes: readonly { readonly line: number; readonly message: string }[];
  /**
   * The SHA-256 of the last line, or `none` if there is no line. It covers the whole record, and participants compare
   * it.
   */
  readonly head: string;
  readonly mode: 'REHEARSAL' | undefined;
  /** Whether the last event closes the ceremony. */
  readonly closed: boolean;
  /** Length in bytes of an unterminated last line, as left by a killed writer. */
  readonly torn: number;
}

/**
 * Reads and validates a record. Problems in its content are returned in `faults`.
 * @throws QuorateError `file-missing`, `file-invalid`.
 */
export async function readRecord(path: string): Promise<ParsedRecord> {
  return validateRecord(await readFileWithLimit(path, MAX_RECORD_BYTES));
}

/**
 * Reads a record that must be valid.
 * @throws QuorateError `record-invalid` listing the problems, and as `readRecord`.
 */
export async function readValidRecord(path: string): Promise<ParsedRecord> {
  const record = await readRecord(path);
  if (record.faults.length > 0) throw createInvalidRecordError(path, record.faults);
  return record;
}

/** Builds the error for an invalid record, with its first 50 problems. */
export function createInvalidRecordError(path: string, faults: readonly RecordProblem[]): QuorateError {
  const count = formatCount(faults.length, 'problem', 'problems');
  return new QuorateError('record-invalid', `${path} is not a valid ceremony record: ${count}`, {
    hint: 'The file was modified, or was not written by quorate. Compare it with another copy.',
    faults: faults.slice(0, 50).map(({ line, message }) => ({ line, message })),
  });
}

/** Checks form, schema, canonical form, numbering, chain, mode and order of every line of a record's bytes. */
export function validateRecord(bytes: Uint8Array): ParsedRecord {
  const checker = new RecordValidator();
  let start = 0;
  for (let end = bytes.indexOf(0x0a); end !== -1; end = bytes.indexOf(0x0a, start)) {
    checker.take(bytes.subarray(start, end));
    start = end + 1;
  }
  return checker.finish(bytes, bytes.length - start);
}

class RecordValidator {
  readonly #lines: RecordLine[] = [];
  readonly #faults: RecordProblem[] = [];
  readonly #notes: { line: number; message: string }[] = [];
  readonly #decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  #number = 0;
  /** Offset of `seq` from the line number. It is reported once when it changes, not for every following line. */
  #shift = 0;
  #head = FIRST_LINE_PREVIOUS_HASH;
  #mode: 'REHEARSAL' | undefined;
  #time = '';
  /** The previous line; undefined if that line could not be parsed. */
  #before: RecordLine | undefined;

  take(bytes: Uint8Array): void {
    this.#number += 1;
    const line = this.#parse(bytes);
    if (line !== undefined) {
      this.#place(line);
      this.#lines.push(line);
    }
    this.#before = line;
    this.#head = sha256(bytes);
  }

  finish(bytes: Uint8Array, torn: number): ParsedRecord {
    if (torn > 0) {
      this.#number += 1;
      this.#fault('torn', `the last line is truncated: ${torn} bytes without a newline`);
    } else if (this.#number === 0) {
      this.#number = 1;
      this.#fault('order', 'the record contains no events');
    }
    return {
      bytes,
      lines: this.#lines,
      faults: this.#faults,
      notes: this.#notes,
      head: this.#head,
      mode: this.#mode,
      closed: torn === 0 && this.#before?.event === 'ceremony.closed',
      torn,
    };
  }

  #parse(bytes: Uint8Array): RecordLine | undefined {
    let text: string;
    let value: unknown;
    try {
      text = this.#decoder.decode(bytes);
      value = JSON.parse(text);
    } catch {
      this.#fault('form', 'not valid UTF-8 JSON');
      return undefined;
    }
    const checked = validateRecordLine(value);
    if (!checked.ok) {
      for (const message of checked.faults) this.#fault('schema', message);
      // An invalid line may still have a usable `seq` and `prev`.
      if (isRecord(value)) this.#envelope(value['seq'], value['prev']);
      return undefined;
    }
    // Compare the schema's output, not its input, so that any key that the schema skipped is detected.
    if (canonicalJson(checked.line) !== text) this.#fault('canonical', 'not in canonical form (RFC 8785)');
    return checked.line;
  }

  #envelope(seq: unknown, prev: unknown): void {
    const shift = typeof seq === 'number' ? seq - this.#number : NaN;
    if (shift !== 0 && shift !== this.#shift) {
      this.#fault(
        'sequence',
        `the sequence number (seq) should be ${this.#number}: lines were removed, added or moved`,
      );
    }
    this.#shift = shift;
    if (prev !== this.#head)
      this.#fault('chain', 'prev is not the SHA-256 of the previous line: the hash chain is broken');
  }

  #place(line: RecordLine): void {
    this.#envelope(line.seq, line.prev);
    if (this.#number === 1) this.#mode = line.mode;
    else if (line.mode !== this.#mode)
      this.#fault('mode', 'the record mixes events of a rehearsal and a real ceremony');
    // The order cannot be checked after an unreadable line.
    const known = this.#number === 1 || this.#before !== undefined;
    const order = known ? findEventOrderProblem(line.event, this.#before) : undefined;
    if (order !== undefined) this.#fault('order', order);
    if (line.time < this.#time) {
      this.#notes.push({
        line: this.#number,
        message: "this event's timestamp is earlier than the previous event's: the clock went back",
      });
    }
    this.#time = line.time;
  }

  #fault(kind: RecordProblem['kind'], message: string): void {
    this.#faults.push({ line: this.#number, kind, message });
  }
}

/**
 * Returns the problem, if any, with `event` following `before` (undefined at the start). A record opens exactly once,
 * in its first line, and no event follows its closing.
 */
export function findEventOrderProblem(event: RecordLine['event'], before: RecordLine | undefined): string | undefined {
  if (before === undefined) {
    return event === 'ceremony.opened' ? undefined : 'the first event must be ceremony.opened';
  }
  if (event === 'ceremony.opened') return 'duplicate ceremony.opened event';
  return before.event === 'ceremony.closed' ? 'unexpected event after ceremony.closed' : undefined;
}
