import type { LogCollectorLine } from './log-collectors.ts';
import type { AuditEntry } from './entry.ts';
import { classifyLogLine } from './classify-line.ts';

const LINE_FEED = 0x0a;
/** Twice the size limit of a request. */
const MAX_LINE_BYTES = 64 << 20;
/** Collectors are chained, such as a container runtime, journald and a log shipper. */
const MAX_COLLECTORS = 4;
const MAX_SPLIT_LINES = 64;

export interface AuditEntryWithTimestamp {
  readonly entry: AuditEntry;
  /** Milliseconds since 1970. */
  readonly at: number;
}

/** Once the input has ended, `lines` is the sum of `evaluated`, `ignored` and `unreadable`. */
export interface LogLineCounts {
  readonly lines: number;
  /** Lines with an audit entry, or with a part of one. */
  readonly evaluated: number;
  /** Lines that are known not to be entries. */
  readonly ignored: number;
  /** Lines that were not understood. */
  readonly unreadable: number;
  /** The number of the first unreadable line, from 1. */
  readonly firstUnreadable?: number;
  /** Whether the input is a server log: it has lines of the server, and no audit entry. */
  readonly isOfServer: boolean;
}

/** The parts of a long line that a collector has split. */
interface SplitLine {
  readonly parts: string[];
  characters: number;
  lines: number;
  /** The position of the first part in the input. */
  readonly offset: number;
}

/** Parses an audit log from chunks of any size, and accounts for every line. */
export class AuditLogParser {
  #lines = 0;
  #evaluated = 0;
  #ignored = 0;
  #unreadable = 0;
  #firstUnreadable: number | undefined;
  #reportedUnreadable = 0;
  #hasEntry = false;
  #hasServerLine = false;
  /** Plain text at the start of the input, such as the output of a container's entrypoint before that of the server. */
  #preambleLines = 0;
  #received = 0;
  #lineOffset = 0;
  /** The bytes since the last line feed; undefined once they exceed the limit. */
  #unfinished: Buffer[] | undefined = [];
  readonly #splitLines = new Map<string, SplitLine>();
  #entries: AuditEntryWithTimestamp[] = [];

  get counts(): LogLineCounts {
    return {
      lines: this.#lines,
      evaluated: this.#evaluated,
      ignored: this.#ignored,
      unreadable: this.#unreadable,
      ...(this.#firstUnreadable === undefined ? {} : { firstUnreadable: this.#firstUnreadable }),
      isOfServer: this.#hasServerLine && !this.#hasEntry,
    };
  }

  /** The number of bytes at the end of the input so far that a new parser has to read again to miss nothing. */
  get pendingBytes(): number {
    return (
      this.#received - Math.min(this.#lineOffset, ...Array.from(this.#splitLines.values(), ({ offset }) => offset))
    );
  }

  /** Returns the number of unreadable lines since the last call. */
  takeUnreadable(): number {
    const count = Math.max(0, this.#unreadable - this.#reportedUnreadable);
    this.#reportedUnreadable = this.#unreadable;
    return count;
  }

  /** The caller may reuse `chunk` afterwards. */
  push(chunk: Buffer): AuditEntryWithTimestamp[] {
    let start = 0;
    for (let end = chunk.indexOf(LINE_FEED); end !== -1; end = chunk.indexOf(LINE_FEED, start)) {
      this.#finishLine(chunk.subarray(start, end));
      start = end + 1;
      this.#lineOffset = this.#received + start;
    }
    this.#received += chunk.length;
    if (this.#received - this.#lineOffset > MAX_LINE_BYTES) this.#unfinished = undefined;
    else if (start < chunk.length) this.#unfinished?.push(Buffer.from(chunk.subarray(start)));
    return this.#entries.splice(0);
  }

  /** Parses a last line without a line feed, and lines whose last part never came. */
  end(): AuditEntryWithTimestamp[] {
    if (this.#received > this.#lineOffset) this.#finishLine(Buffer.alloc(0));
    this.#lineOffset = this.#received;
    const splitLines = [...this.#splitLines.values()];
    this.#splitLines.clear();
    for (const { parts, lines } of splitLines) this.#parse(parts.join(''), lines, MAX_COLLECTORS);
    return this.#entries.splice(0);
  }

  #finishLine(last: Buffer): void {
    this.#lines += 1;
    const unfinished = this.#unfinished;
    if (unfinished?.length === 0) {
      this.#parse(last.toString(), 1, 0);
      return;
    }
    this.#unfinished = [];
    if (unfinished === undefined) this.#countUnreadable(1);
    else this.#parse(Buffer.concat([...unfinished, last]).toString(), 1, 0);
  }

  /**
   * @param lines the number of input lines that `line` was joined from.
   * @param depth the number of collectors' wrappers that were removed.
   */
  #parse(line: NonNullable<LogCollectorLine['content']>, lines: number, depth: number): void {
    const content = classifyLogLine(line);
    switch (content.kind) {
      case 'entry':
        this.#hasEntry = true;
        if (this.#emit(content.entry)) this.#evaluated += lines;
        else this.#countUnreadable(lines);
        return;
      case 'server':
        this.#acceptPreamble();
        if (this.#emit(content.entry)) this.#evaluated += lines;
        else this.#ignored += lines;
        return;
      case 'collected':
        this.#unwrap(content.line, lines, depth + 1);
        return;
      case 'other':
        if (content.hasPrefix || depth > 0 || this.#hasServerLine || isBlank(line)) {
          this.#ignored += lines;
          return;
        }
        if (!this.#hasEntry) this.#preambleLines += lines;
        this.#countUnreadable(lines);
        return;
      case 'unreadable':
        this.#emit(content.entry);
        this.#countUnreadable(lines);
    }
  }

  #unwrap({ content, isPartial, stream }: LogCollectorLine, lines: number, depth: number): void {
    if (content === null || depth > MAX_COLLECTORS) {
      this.#countUnreadable(lines);
      return;
    }
    const key = `${depth} ${stream}`;
    const existingSplit = this.#splitLines.get(key);
    if (typeof content !== 'string' || (existingSplit === undefined && !isPartial)) {
      this.#parse(content, lines, depth);
      return;
    }
    const split = existingSplit ?? { parts: [], characters: 0, lines: 0, offset: this.#lineOffset };
    split.parts.push(content);
    split.characters += content.length;
    split.lines += lines;
    this.#splitLines.delete(key);
    if (split.characters > MAX_LINE_BYTES || this.#splitLines.size >= MAX_SPLIT_LINES)
      this.#countUnreadable(split.lines);
    else if (isPartial) this.#splitLines.set(key, split);
    else this.#parse(split.parts.join(''), split.lines, depth);
  }

  #emit(entry: AuditEntry | undefined): boolean {
    const at = Date.parse(entry?.time ?? '');
    if (entry === undefined || Number.isNaN(at)) return false;
    this.#entries.push({ entry, at });
    return true;
  }

  #countUnreadable(lines: number): void {
    this.#unreadable += lines;
    this.#firstUnreadable ??= this.#lines - lines + 1;
  }

  /** A line of the server shows that the input is a program's output, and not an audit file with a damaged start. */
  #acceptPreamble(): void {
    this.#hasServerLine = true;
    this.#unreadable -= this.#preambleLines;
    this.#reportedUnreadable = Math.min(this.#reportedUnreadable, this.#unreadable);
    this.#ignored += this.#preambleLines;
    this.#preambleLines = 0;
    if (this.#unreadable === 0) this.#firstUnreadable = undefined;
  }
}

const isBlank = (line: unknown): boolean => typeof line === 'string' && line.trim() === '';
