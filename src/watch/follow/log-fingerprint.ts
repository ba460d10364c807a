import { createHash } from 'node:crypto';
import { closeSync, fstatSync, openSync, existsSync, readdirSync, realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { readDecompressedHead } from '../../core/files/decompress.ts';

/** The number of bytes searched for a file's first line. */
const FINGERPRINT_BYTES = 8192;
const LINE_FEED = 0x0a;
const ENTRY_TIME = /"(?:@timestamp|time)\\?":\\?"([^"\\]+)/;
const ANY_TIME = /(\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:?\d\d))/;

/**
 * Identifies a log file by its first line. The inode alone is not enough: a new file may reuse a deleted file's inode,
 * and a compressed copy has a different one.
 */
export interface LogFingerprint {
  /** The SHA-256 of the first line, in hexadecimal. */
  readonly hash: string;
  /** The time of the first line, in milliseconds since 1970. */
  readonly time: number;
}

/** Reads a file's fingerprint. Returns undefined until it has a complete line. */
export const readLogFingerprint = (descriptor: number): LogFingerprint | undefined =>
  computeLogFingerprint(readDecompressedHead(descriptor, FINGERPRINT_BYTES).content);

function computeLogFingerprint(start: Buffer): LogFingerprint | undefined {
  const end = start.indexOf(LINE_FEED);
  if (end === -1 && start.length < FINGERPRINT_BYTES) return undefined;
  const line = start.subarray(0, end === -1 ? FINGERPRINT_BYTES : end);
  // A banner, or a line of traditional syslog, has no full date: a later line then gives the time.
  const text = start.toString('latin1');
  const time = Date.parse((ENTRY_TIME.exec(line.toString('latin1')) ?? ANY_TIME.exec(text))?.[1] ?? '');
  return { hash: createHash('sha256').update(line).digest('hex'), time: Number.isNaN(time) ? 0 : time };
}

export interface FingerprintedLogFile {
  readonly path: string;
  readonly head: LogFingerprint;
  readonly packed: boolean;
}

/**
 * Lists a log and its rotated files (`audit.log`, `audit.log.1`, `audit.log-20261224.gz`), oldest first. Skips empty
 * and unreadable files.
 */
export function listLogFiles(log: string): readonly FingerprintedLogFile[] {
  // Kubernetes rotates the file that the link in /var/log/containers points to.
  const target = existsSync(log) ? realpathSync(log) : log;
  const folder = dirname(target);
  const files = (existsSync(folder) ? readdirSync(folder) : [])
    .filter((name) => name.startsWith(basename(target)))
    .flatMap((name) => fingerprintFile(name === basename(target) ? log : join(folder, name)) ?? []);
  // During copy-and-truncate, two files have the same fingerprint. The log itself is the complete one.
  const liveLog = files.find(({ path }) => path === log);
  return files
    .filter((one) => one === liveLog || one.head.hash !== liveLog?.head.hash)
    .toSorted((a, b) => a.head.time - b.head.time);
}

function fingerprintFile(path: string): FingerprintedLogFile | undefined {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(path, 'r');
    if (!fstatSync(descriptor).isFile()) return undefined;
    const { content, isCompressed } = readDecompressedHead(descriptor, FINGERPRINT_BYTES);
    const head = computeLogFingerprint(content);
    return head === undefined ? undefined : { path, head, packed: isCompressed };
  } catch {
    return undefined;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
