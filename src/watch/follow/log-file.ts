import {
  accessSync,
  closeSync,
  constants,
  createReadStream,
  fstatSync,
  openSync,
  readSync,
  statSync,
  type Stats,
} from 'node:fs';
import { dirname } from 'node:path';
import { CorruptArchiveError, decompress } from '../../core/files/decompress.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { AuditLogParser, type AuditEntryWithTimestamp } from '../../vault/audit/parser.ts';
import { type LogFingerprint, readLogFingerprint, type FingerprintedLogFile, listLogFiles } from './log-fingerprint.ts';

const READ_CHUNK_BYTES = 1 << 20;
const LINE_FEED = 0x0a;
/** Idle time after which a rotated file is closed. A server writes to the old file until it gets SIGHUP. */
const ROTATED_FILE_IDLE_MS = 60_000;

/** A file's identity and read position. */
interface FilePosition {
  readonly head: LogFingerprint;
  /** The byte offset after the last complete line. */
  readonly offset: number;
}

/** The state of one log that `quorate watch` keeps across restarts. */
export interface LogCheckpoint {
  /** The files that may have unread lines, oldest first. */
  readonly places: readonly FilePosition[];
  /** Files that start after this time, in milliseconds since 1970, have not been seen. */
  readonly newest: number;
}

/** An open file. */
interface Segment {
  readonly descriptor: number;
  readonly id: string;
  head: LogFingerprint | undefined;
  /** Number of bytes read, including those of an unfinished line. */
  position: number;
  lines: AuditLogParser;
  /** The file's modification time, tracked while it is empty. */
  mtimeMs: number;
  /** Local time in milliseconds at which the file last grew. */
  grewAt: number;
}

/** A compressed file that is read to its end once. */
interface Archive extends FilePosition {
  readonly path: string;
}

/**
 * Follows the log at one path through renaming, copy-and-truncate, deletion and compression. Each line is returned
 * once.
 */
export class LogFileFollower {
  readonly path: string;
  readonly #buffer = Buffer.allocUnsafeSlow(READ_CHUNK_BYTES);
  readonly #archives: Archive[] = [];
  #segments: Segment[] = [];
  #newest: number;
  #decompression:
    | { readonly pieces: AsyncGenerator<Buffer, undefined>; readonly lines: AuditLogParser; position: number }
    | undefined;
  #isLost = false;
  #unreadable = 0;

  /**
   * @param checkpoint the saved checkpoint. Without one, reading starts at the end of the log.
   * @param deleted a path in `/proc` to a deleted file of this log that the server still has open.
   */
  constructor(path: string, checkpoint: LogCheckpoint | undefined, now: number, deleted?: string) {
    this.path = path;
    this.#newest = checkpoint?.newest ?? now;
    if (checkpoint !== undefined) this.#resume(checkpoint);
    else this.#segments = [...findRotatedFileInUse(path), path].flatMap((one) => open(one) ?? []).map(seekToEnd);
    const segment = deleted === undefined ? undefined : open(deleted);
    if (segment !== undefined) this.#segments.unshift(seekToEnd(segment));
  }

  /** Returns the entries in up to the next megabyte, or undefined if there is no new data. */
  async next(now: number): Promise<readonly AuditEntryWithTimestamp[] | undefined> {
    this.#detectRotation();
    if (this.#archives.length > 0) return this.#readArchive();
    for (const segment of this.#segments) {
      const entries = this.#readSegment(segment, now);
      if (entries !== undefined) return entries;
    }
    this.#closeIdleSegments(now);
    return undefined;
  }

  /** Reports whether unread lines were lost since the last call. */
  takeLost(): boolean {
    const isLost = this.#isLost;
    this.#isLost = false;
    return isLost;
  }

  /** Returns the number of unreadable lines since the last call. */
  takeUnreadable(): number {
    const count = this.#segments.reduce((sum, { lines }) => sum + lines.takeUnreadable(), this.#unreadable);
    this.#unreadable = 0;
    return count;
  }

  /** `missing`: there is no file at the path. `deleted`: the server writes into a deleted file, or may do so. */
  get state(): 'there' | 'missing' | 'deleted' {
    const current = statIfExists(this.path);
    const last = this.#segments.at(-1);
    if (current === undefined)
      return last !== undefined && fstatSync(last.descriptor).nlink === 0 ? 'deleted' : 'missing';
    const isWrittenWhileDeleted = ({ descriptor }: Segment): boolean => {
      // Deleting a file changes only its ctime, and a write sets both times.
      const { nlink, mtimeMs, ctimeMs } = fstatSync(descriptor);
      return nlink === 0 && mtimeMs === ctimeMs && mtimeMs > current.mtimeMs;
    };
    return this.#segments.some(isWrittenWhileDeleted) ? 'deleted' : 'there';
  }

  save(): LogCheckpoint {
    const [first, ...rest] = this.#archives;
    const { position = 0, lines } = this.#decompression ?? {};
    const currentArchive =
      first === undefined ? [] : [{ ...first, offset: Math.max(first.offset, position - (lines?.pendingBytes ?? 0)) }];
    const open = this.#segments.flatMap((segment) =>
      segment.head === undefined ? [] : [{ head: segment.head, offset: segment.position - segment.lines.pendingBytes }],
    );
    const archives = [...currentArchive, ...rest].map(({ head, offset }) => ({ head, offset }));
    return { places: [...archives, ...open], newest: this.#newest };
  }

  close(): void {
    for (const { descriptor } of this.#segments.splice(0)) closeSync(descriptor);
  }

  /** Finds the checkpoint's files under their current names, and any newer files. */
  #resume({ places, newest }: LogCheckpoint): void {
    const files = listLogFiles(this.path);
    this.#isLost = places.some(({ head }) => !files.some((one) => one.head.hash === head.hash));
    for (const file of files) {
      const savedPosition = places.find(({ head }) => head.hash === file.head.hash);
      const isNew = file.head.time > newest || file.path === this.path;
      if (savedPosition !== undefined || isNew) this.#add(file, savedPosition?.offset ?? 0);
    }
  }

  /** Adds files that were rotated before they were seen. */
  #addMissed(): void {
    for (const segment of this.#segments) segment.head ??= readLogFingerprint(segment.descriptor);
    const known = new Set([...this.#segments, ...this.#archives].map(({ head }) => head?.hash));
    for (const file of listLogFiles(this.path)) {
      if (file.path !== this.path && file.head.time > this.#newest && !known.has(file.head.hash)) this.#add(file, 0);
    }
  }

  #add({ path, head, packed }: FingerprintedLogFile, offset: number): void {
    const segment = packed ? undefined : open(path);
    this.#newest = Math.max(this.#newest, head.time);
    if (segment === undefined) {
      this.#archives.push({ path, head, offset });
    } else {
      this.#segments.push({ ...segment, head, position: offset });
      // Oldest first. A file without a line is the newest.
      this.#segments.sort((a, b) => (a.head?.time ?? Infinity) - (b.head?.time ?? Infinity));
    }
  }

  /** Detects a new file at the path, and truncated files. */
  #detectRotation(): void {
    for (const segment of [...this.#segments]) {
      const { size, mtimeMs } = fstatSync(segment.descriptor);
      if (size < segment.position || !hasSameFingerprint(segment)) {
        this.#restartSegment(segment);
      } else if (segment.head === undefined && mtimeMs !== segment.mtimeMs) {
        // The file has received its first lines, or did and was truncated immediately.
        segment.mtimeMs = mtimeMs;
        this.#addMissed();
      }
    }
    const stats = statIfExists(this.path);
    if (stats === undefined || this.#segments.some(({ id }) => id === getFileId(stats))) return;
    this.#addMissed();
    const segment = open(this.path);
    if (segment !== undefined) this.#segments.push(segment);
  }

  /** Restarts a file after copy-and-truncate. Its unread lines are read from the copy. */
  #restartSegment(segment: Segment): void {
    const { head, position, lines } = segment;
    this.#unreadable += lines.takeUnreadable();
    Object.assign(segment, { head: undefined, position: 0, lines: new AuditLogParser(), mtimeMs: 0 });
    const copy = listLogFiles(this.path).find((one) => one.head.hash === head?.hash);
    if (copy !== undefined) this.#add(copy, position - lines.pendingBytes);
    else if (head !== undefined) this.#isLost = true;
    this.#addMissed();
  }

  #readSegment(segment: Segment, now: number): readonly AuditEntryWithTimestamp[] | undefined {
    if (segment.head === undefined) {
      segment.head = readLogFingerprint(segment.descriptor);
      this.#newest = Math.max(this.#newest, segment.head?.time ?? 0);
    }
    // Without a complete line, the file has neither a fingerprint nor an entry.
    if (segment.head === undefined) return undefined;
    const length = readSync(segment.descriptor, this.#buffer, 0, READ_CHUNK_BYTES, segment.position);
    // If the file was truncated meanwhile, discard the data. The next check restarts the file.
    if (length === 0 || !hasSameFingerprint(segment)) return undefined;
    segment.position += length;
    segment.grewAt = now;
    return segment.lines.push(this.#buffer.subarray(0, length));
  }

  async #readArchive(): Promise<readonly AuditEntryWithTimestamp[]> {
    const [archive] = this.#archives;
    if (archive === undefined) return [];
    this.#decompression ??= {
      pieces: decompress(createReadStream(archive.path, { highWaterMark: READ_CHUNK_BYTES })),
      lines: new AuditLogParser(),
      position: 0,
    };
    const { pieces, lines, position } = this.#decompression;
    const chunk = await pieces.next().catch((error: unknown) => {
      if (!(error instanceof CorruptArchiveError)) throw toFileError(archive.path, error);
      this.#isLost = true;
      return { done: true } as const;
    });
    if (chunk.done !== true) {
      this.#decompression.position += chunk.value.length;
      return lines.push(chunk.value.subarray(Math.min(Math.max(archive.offset - position, 0), chunk.value.length)));
    }
    const last = lines.end();
    this.#unreadable += lines.takeUnreadable();
    this.#decompression = undefined;
    this.#archives.shift();
    return last;
  }

  #closeIdleSegments(now: number): void {
    const last = this.#segments.at(-1);
    if (last === undefined || last.position === 0) return;
    this.#segments = this.#segments.filter((segment) => {
      if (segment === last || now - segment.grewAt < ROTATED_FILE_IDLE_MS) return true;
      // The server has not written to the new file since it wrote to this one.
      if (fstatSync(segment.descriptor).mtimeMs > fstatSync(last.descriptor).mtimeMs) return true;
      closeSync(segment.descriptor);
      // Its last line will never be completed.
      this.#unreadable += segment.lines.takeUnreadable() + Math.sign(segment.lines.pendingBytes);
      return false;
    });
  }
}

/** Finds the rotated file that a server still writes to if it got no SIGHUP: the log itself is then empty, or older. */
function findRotatedFileInUse(log: string): string[] {
  try {
    accessSync(dirname(log), constants.R_OK);
  } catch {
    // A user who may read the log need not be allowed to list its folder.
    return [];
  }
  const current = statIfExists(log);
  const modified = (path: string): number => statIfExists(path)?.mtimeMs ?? 0;
  const rotated = listLogFiles(log).flatMap(({ path, packed }) => (packed || path === log ? [] : [path]));
  const latest = rotated.toSorted((a, b) => modified(a) - modified(b)).slice(-1);
  return latest.filter((path) => current === undefined || current.size === 0 || modified(path) > current.mtimeMs);
}

function open(path: string): Segment | undefined {
  let descriptor: number;
  try {
    descriptor = openSync(path, 'r');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw toFileError(path, error);
  }
  const id = getFileId(fstatSync(descriptor));
  return {
    descriptor,
    id,
    head: readLogFingerprint(descriptor),
    position: 0,
    lines: new AuditLogParser(),
    mtimeMs: 0,
    grewAt: Date.now(),
  };
}

/** Returns the segment positioned after its last complete line. */
function seekToEnd(segment: Segment): Segment {
  const { size } = fstatSync(segment.descriptor);
  const start = Math.max(0, size - READ_CHUNK_BYTES);
  const buffer = Buffer.alloc(size - start);
  const length = readSync(segment.descriptor, buffer, 0, buffer.length, start);
  return { ...segment, position: start + buffer.subarray(0, length).lastIndexOf(LINE_FEED) + 1 };
}

const getFileId = ({ dev, ino }: Stats): string => `${dev}:${ino}`;

const statIfExists = (path: string): Stats | undefined => statSync(path, { throwIfNoEntry: false });

/** Reports whether a file still has the same first line. */
const hasSameFingerprint = ({ descriptor, head }: Segment): boolean =>
  head === undefined || readLogFingerprint(descriptor)?.hash === head.hash;
