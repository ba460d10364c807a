import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  openSync,
  promises,
  readSync,
  type Stats,
  statSync,
} from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { dirname, extname, relative, sep } from 'node:path';
import { isQuorateError, QuorateError } from '../errors.ts';
import { openPipeHandlesByPath, readDescriptor } from './read-file-descriptor.ts';
import { toFileError, isFileSystemError } from './file-errors.ts';
import { Secret } from '../secret.ts';
import { decodeStrictUtf8, decodeText, toUtf8, trimTrailingNewlines, trimWhitespaceBytes } from '../text-encoding.ts';

const OWNER_ONLY = 0o600;
const OTHERS = 0o077;
const WORLD = 0o007;

/** Makes a change of a folder's entries durable (a new file survives a power cut only after this). */
export async function syncFolder(folder: string): Promise<void> {
  const handle = await promises.open(folder, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/**
 * Creates `path` for writing, mode 0600, and fails when anything is there, be it a dangling link.
 * The entry is on disk when this returns. The caller closes the handle.
 * @throws QuorateError `file-exists`, `file-missing` (its folder), `file-invalid` (anything else).
 */
export async function createNewFile(path: string): Promise<FileHandle> {
  const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
  const handle = await promises.open(path, flags, OWNER_ONLY).catch((error: unknown) => {
    throw toFileError(path, error);
  });
  await syncFolder(dirname(path));
  return handle;
}

/**
 * Creates `path` exclusively, has `fill` write it, and syncs it to disk. When that fails nothing is left under the name, so
 * that it can be tried again.
 * @throws QuorateError as `createNewFile` does, also for a disk that is full; whatever `fill` throws.
 */
export async function writeNewFileWithCallback<T>(path: string, fill: (handle: FileHandle) => Promise<T>): Promise<T> {
  const handle = await createNewFile(path);
  try {
    const result = await fill(handle);
    await handle.sync();
    return result;
  } catch (error) {
    await promises.unlink(path).catch(() => undefined);
    throw isFileSystemError(error) ? toFileError(path, error) : error;
  } finally {
    await handle.close();
  }
}

/** Creates `path` exclusively with `data`, synced to disk. Throws as `writeNewFileWithCallback` does. */
export async function writeNewFile(path: string, data: string | Uint8Array): Promise<void> {
  await writeNewFileWithCallback(path, (handle) => handle.writeFile(data));
}

/**
 * Replaces `path` in one step: readers see the old file or the new one, never half of either.
 * @throws QuorateError as `createNewFile` does.
 */
export async function replaceFile(path: string, data: string | Uint8Array): Promise<void> {
  const temporary = temporarySiblingPath(path);
  await writeNewFile(temporary, data);
  try {
    await promises.rename(temporary, path);
  } catch (error) {
    await promises.unlink(temporary).catch(() => undefined);
    throw toFileError(path, error);
  }
  await syncFolder(dirname(path));
}

/** Replaces a file that people maintain. It keeps its mode, and a link to it stays a link. */
export async function rewriteFile(file: string, text: string): Promise<void> {
  const real = await promises.realpath(file);
  const { mode } = await promises.stat(real);
  await replaceFile(real, text);
  await promises.chmod(real, mode & 0o777);
}

/**
 * Creates `path` with all of `data` or not at all: what dies half-way leaves nothing under that name.
 * @throws QuorateError as `createNewFile` does.
 */
export async function createFileAtomically(path: string, data: string | Uint8Array): Promise<void> {
  const temporary = temporarySiblingPath(path);
  await writeNewFile(temporary, data);
  try {
    await promises.link(temporary, path); // unlike a rename it replaces nothing
  } catch (error) {
    throw toFileError(path, error);
  } finally {
    await promises.unlink(temporary).catch(() => undefined);
  }
  await syncFolder(dirname(path));
}

/** A name that nobody else has, in the same folder, so that it can be linked or renamed from there. */
function temporarySiblingPath(path: string): string {
  const { randomBytes } = process.getBuiltinModule('node:crypto');
  return `${path}.${randomBytes(6).toString('hex')}.new`;
}

/**
 * Reads a whole file of at most `limit` bytes (default 1 MiB).
 * @throws QuorateError `file-missing`, or `file-invalid` (too large, unreadable, a folder).
 */
export async function readFileWithLimit(path: string, limit = 1 << 20): Promise<Uint8Array> {
  return readWhole(path, limit, () => undefined);
}

/**
 * A text file as a string, whatever encoding text-encoding.ts tells by its bytes.
 * @param exactly for what a server reads too: in UTF-8 only, and a byte order mark stays, as servers do not take one.
 * @throws QuorateError as `readFileWithLimit`; `file-invalid` with the line where it is in another encoding.
 */
export async function readTextFile(path: string, limit?: number, { exactly = false } = {}): Promise<string> {
  const bytes = await readFileWithLimit(path, limit);
  return exactly ? decodeStrictUtf8(bytes, path) : decodeText(bytes, path);
}

/** How a secret is read. */
interface SecretReadOptions {
  /** The most bytes it may have. Default 64 KiB. */
  readonly limit?: number;
  /**
   * `text`, the default: in UTF-8 whatever the file's encoding, without line ends behind it. `word`: without blanks either,
   * for tokens and ids, which have none. `bytes`: every one of them, for what can be binary (a key share, a PGP message, a
   * key): its last byte may be a newline's or a carriage return's.
   */
  readonly form?: 'text' | 'word' | 'bytes';
  /** Accepts a file that its group can read, but not write. */
  readonly allowsGroupRead?: boolean;
}

const MAX_SECRET_BYTES = 64 << 10;

/** What `reading` gives, or undefined where its file does not exist. */
export async function ignoreMissingFile<T>(reading: Promise<T>): Promise<T | undefined> {
  return reading.catch((error: unknown) => {
    if (isQuorateError(error, 'file-missing')) return undefined;
    throw error;
  });
}

/**
 * Reads a secret from a file that only its owner can read.
 * @throws QuorateError `file-mode` when group or others have any right on it; else as `readFileWithLimit`.
 */
export async function readSecretFile(
  path: string,
  { limit = MAX_SECRET_BYTES, form = 'text', allowsGroupRead = false }: SecretReadOptions = {},
): Promise<Secret> {
  const bytes = await readWhole(path, limit, ({ mode }) => {
    const forbidden = isCredential(path) ? WORLD : allowsGroupRead ? OTHERS & ~constants.S_IRGRP : OTHERS;
    if ((mode & forbidden) === 0) return;
    throw new QuorateError('file-mode', `${path} can be read by others (mode ${(mode & 0o777).toString(8)})`, {
      hint: `Run chmod 600 ${path}, and treat the secret in it as compromised.`,
    });
  }).catch((error: unknown) => {
    if (!isQuorateError(error, 'file-missing') || isPlainlyPath(path)) throw error;
    throw new QuorateError('file-missing', 'the specified secret file does not exist', {
      hint: 'Pass the path of the file that contains the secret. The name is not shown, because it may be the secret itself.',
    });
  });
  try {
    return decodeSecret(bytes, path, form);
  } finally {
    bytes.fill(0);
  }
}

/**
 * Whether a path to nothing can be told from a password or a PIN that was given in its place: it does not start from the
 * working folder, or goes through a folder that is there, or ends as files do.
 */
function isPlainlyPath(path: string): boolean {
  const [first = '', ...others] = relative(process.cwd(), path).split(sep);
  return first === '..' || (others.length > 0 && existsSync(first)) || /^\.[a-z]{2,12}$/.test(extname(path));
}

/** A credential of systemd (systemd.exec(5)): the access list for the unit's user shows as rights of the group. */
function isCredential(path: string): boolean {
  const folder = process.env['CREDENTIALS_DIRECTORY'] ?? '';
  return folder !== '' && dirname(path) === folder;
}

/**
 * Reads a secret from an open file descriptor (a pipe, standard input) until its end.
 * @throws QuorateError `terminal-refused` for a terminal, on which it would be seen; `file-invalid`.
 */
export async function readSecretDescriptor(
  descriptor: number,
  { limit = MAX_SECRET_BYTES, form = 'text' }: SecretReadOptions = {},
): Promise<Secret> {
  const name = `descriptor ${descriptor}`;
  if (process.getBuiltinModule('node:tty').isatty(descriptor)) {
    throw new QuorateError('terminal-refused', `${name} is a terminal, which would display the secret`, {
      hint: 'Pass the secret through a pipe, or in a file that only you can read.',
    });
  }
  // Not a stream: those shrink what they have read to its size, and leave the larger copy in memory.
  const buffer = Buffer.allocUnsafeSlow(limit + 1);
  let bytes: Uint8Array | undefined;
  try {
    let length = 0;
    while (length < buffer.length) {
      const bytesRead = await readDescriptor(descriptor, buffer, length);
      if (bytesRead === 0) break;
      length += bytesRead;
    }
    bytes = takeFrom(buffer, length, name, limit);
    return decodeSecret(bytes, name, form);
  } catch (error) {
    throw toFileError(name, error);
  } finally {
    buffer.fill(0);
    bytes?.fill(0);
  }
}

/** All of a file whose state `check` does not refuse. */
async function readWhole(path: string, limit: number, check: (stat: Stats) => void): Promise<Uint8Array> {
  // What is in a file is there and taken at once, which is much quicker; for a pipe's other end others must not wait.
  try {
    const found = statSync(path);
    // Those that the kernel makes up as they are read are empty by their size.
    if (found.isFile() && found.size > 0) return readFileNow(path, limit, check);
  } catch (error) {
    throw toFileError(path, error);
  }
  const handle =
    openPipeHandlesByPath.get(path) ??
    (await promises.open(path, 'r').catch((error: unknown) => {
      throw toFileError(path, error);
    }));
  try {
    const stat = await handle.stat();
    check(stat);
    openPipeHandlesByPath.delete(path);
    if (stat.isDirectory()) throw new QuorateError('file-invalid', `${path} is a folder, not a file`);
    const buffer = Buffer.allocUnsafeSlow(limit + 1);
    let length = 0;
    while (length < buffer.length) {
      const bytesRead = await readDescriptor(handle.fd, buffer, length);
      if (bytesRead === 0) break;
      length += bytesRead;
    }
    return takeFrom(buffer, length, path, limit);
  } finally {
    // A pipe that `check` refused stays open: its content may still be read as an encrypted message.
    if (!openPipeHandlesByPath.has(path)) await handle.close();
  }
}

function readFileNow(path: string, limit: number, check: (stat: Stats) => void): Uint8Array {
  const descriptor = openSync(path, 'r');
  try {
    const stat = fstatSync(descriptor);
    check(stat);
    const buffer = Buffer.allocUnsafeSlow(Math.min(stat.size, limit) + 1);
    let length = 0;
    while (length < buffer.length) {
      const bytesRead = readSync(descriptor, buffer, length, buffer.length - length, null);
      if (bytesRead === 0) break;
      length += bytesRead;
    }
    if (length > stat.size && stat.size < limit) {
      buffer.fill(0);
      throw new QuorateError('file-invalid', `${path} grew while it was being read`, {
        hint: 'Run the command again.',
      });
    }
    return takeFrom(buffer, length, path, limit);
  } finally {
    closeSync(descriptor);
  }
}

/** The first `length` bytes; the buffer is wiped. It is a byte longer than allowed, so that a file that grew is noticed. */
function takeFrom(buffer: Buffer, length: number, path: string, limit: number): Uint8Array {
  try {
    if (length <= limit) return Uint8Array.from(buffer.subarray(0, length));
    throw new QuorateError('file-invalid', `${path} is larger than ${limit} bytes`);
  } finally {
    buffer.fill(0);
  }
}

function decodeSecret(bytes: Uint8Array, name: string, form: 'text' | 'word' | 'bytes'): Secret {
  if (form === 'bytes') return new Secret(bytes);
  const text = toUtf8(bytes, name);
  try {
    return new Secret(form === 'word' ? trimWhitespaceBytes(text) : trimTrailingNewlines(text));
  } finally {
    text.fill(0);
  }
}
