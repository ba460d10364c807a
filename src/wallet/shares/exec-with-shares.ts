import { accessSync, closeSync, constants, existsSync, openSync, unlinkSync, writeSync } from 'node:fs';
import { randomBytes } from 'node:crypto';
import { delimiter, join } from 'node:path';
import { concatBytes } from '../../core/bytes.ts';
import { QuorateError } from '../../core/errors.ts';
import { isTmpfs, SHARED_MEMORY_FOLDER } from '../../core/platform/memory.ts';
import type { Secret } from '../../core/secret.ts';
import type { LoadedKeyShare } from './load-shares-at-boot.ts';

/** The descriptor on which the program finds its shares. */
const SHARES_DESCRIPTOR = 3;

/**
 * Serialises the shares for the node's program: `{"wallet", "node", "shares": [{"epoch", …, "share"}]}`, with each
 * share in base64 and the committed epoch first. The caller wipes the result.
 * @param tls JSON with the node's certificate and trusted roots, added as `tls`.
 * @param keyring JSON that is added as `keyring`, and wiped.
 */
export function serialiseSharesForNodeProgram(
  wallet: string,
  node: string,
  shares: readonly LoadedKeyShare[],
  tls?: Secret,
  keyring?: Uint8Array,
): Uint8Array {
  const parts: Uint8Array[] = [];
  const appendText = (part: string): void => {
    parts.push(new TextEncoder().encode(part));
  };
  appendText(`{"wallet":${JSON.stringify(wallet)},"node":${JSON.stringify(node)},"shares":[`);
  for (const [position, { epoch, header, indexes, challenge, share }] of shares.entries()) {
    const { scheme, threshold, index, commitment, chainCode, run } = header;
    const metadataJson = JSON.stringify({
      epoch,
      scheme,
      threshold,
      index,
      commitment,
      chainCode,
      run,
      indexes,
      challenge,
    });
    appendText(`${position === 0 ? '' : ','}${metadataJson.slice(0, -1)},"share":"`);
    parts.push(encodeBase64Bytes(share));
    appendText('"}');
  }
  appendText(']');
  if (keyring !== undefined) {
    appendText(',"keyring":');
    parts.push(keyring);
  }
  if (tls !== undefined) {
    appendText(',"tls":');
    parts.push(tls.expose((bytes) => Uint8Array.from(bytes)));
  }
  appendText('}\n');
  const result = concatBytes(parts);
  for (const part of parts) part.fill(0);
  return result;
}

/**
 * Resolves a program's name to its file, searching PATH if the name has no slash.
 * @throws QuorateError `program-missing`, with the exit status of env(1): 127, or 126 if it is not executable.
 */
export function findMpcProgram(name: string, searchPath: string): string {
  const candidates = name.includes('/') ? [name] : searchPath.split(delimiter).map((folder) => join(folder, name));
  const existingFiles = candidates.filter((file) => existsSync(file));
  for (const file of existingFiles) {
    try {
      accessSync(file, constants.X_OK);
      return file;
    } catch {
      // Try the next candidate.
    }
  }
  throw new QuorateError(
    'program-missing',
    `${name} ${existingFiles.length === 0 ? 'does not exist' : 'is not executable'}`,
    {
      hint: "Specify the program's full path.",
      exit: existingFiles.length === 0 ? 127 : 126,
    },
  );
}

/**
 * Returns a folder in memory for `execWithShares`.
 * @throws QuorateError `file-missing`; `file-invalid` if the system's folder is on a disk or is read-only.
 */
export function findWritableTmpfs(env: Readonly<Record<string, string | undefined>>): string {
  for (const folder of [SHARED_MEMORY_FOLDER, env['XDG_RUNTIME_DIR'] ?? '']) {
    try {
      accessSync(folder, constants.W_OK);
      if (isTmpfs(folder) === true) return folder;
    } catch {
      // The next folder may be writable.
    }
  }
  throw new QuorateError(
    existsSync(SHARED_MEMORY_FOLDER) ? 'file-invalid' : 'file-missing',
    'no writable tmpfs found: key shares must never be written to disk',
    { hint: `Mount a tmpfs at ${SHARED_MEMORY_FOLDER}, or set XDG_RUNTIME_DIR to a folder on one.` },
  );
}

/**
 * Replaces this process with the node's program, which reads `bytes` from an unlinked in-memory file on descriptor 3.
 * Wipes `bytes`.
 * @param folder a result of `findWritableTmpfs`.
 */
export function execWithShares(
  file: string,
  args: readonly string[],
  bytes: Uint8Array,
  folder: string,
  env: Readonly<Record<string, string>>,
): never {
  try {
    const path = join(folder, `quorate-${randomBytes(12).toString('hex')}`);
    const writeDescriptor = openSync(
      path,
      constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW,
      0o600,
    );
    try {
      // Node keeps only descriptors 0 to 2 open across execve, so pass the file to the shell as descriptor 0.
      closeSync(0);
      if (openSync(path, constants.O_RDONLY) !== 0)
        throw new QuorateError(
          'bug',
          'cannot pass the key shares to the MPC program: their temporary file did not open as file descriptor 0',
        );
    } finally {
      unlinkSync(path);
    }
    writeAll(writeDescriptor, bytes);
    closeSync(writeDescriptor);
  } finally {
    bytes.fill(0);
  }
  if (process.execve === undefined)
    throw new QuorateError(
      'program-failed',
      'cannot start the MPC program: this version of Node.js does not support process.execve',
    );
  const script = `exec "$@" ${SHARES_DESCRIPTOR}<&0 </dev/null`;
  process.execve('/bin/sh', ['sh', '-c', script, 'sh', file, ...args], {
    ...env,
    QUORATE_SHARES_FD: SHARES_DESCRIPTOR.toString(),
  });
  throw new QuorateError('program-failed', `${file} could not be started`);
}

/**
 * Reports whether the folder is in memory.
 * @throws QuorateError `file-missing`.
 */
export function isFolderOnTmpfs(folder: string): boolean {
  const result = isTmpfs(folder);
  if (result === undefined) throw new QuorateError('file-missing', `${folder} does not exist`);
  return result;
}

/** @throws QuorateError `file-invalid` unless the folder is in memory. */
export function assertFolderOnTmpfs(folder: string): void {
  if (!isFolderOnTmpfs(folder)) {
    throw new QuorateError('file-invalid', `${folder} is on a disk: key shares must never be written to disk`, {
      hint: 'Use a tmpfs, such as a RuntimeDirectory under /run.',
    });
  }
}

function writeAll(descriptor: number, bytes: Uint8Array): void {
  let written = 0;
  while (written < bytes.length) written += writeSync(descriptor, bytes, written, bytes.length - written);
}

const BASE64_ALPHABET = new TextEncoder().encode('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/');

/** Encodes base64 without an intermediate string, which could not be wiped. */
export function encodeBase64Bytes(data: Uint8Array): Uint8Array {
  const out = new Uint8Array(4 * Math.ceil(data.length / 3)).fill('='.charCodeAt(0));
  for (let inputOffset = 0, outputOffset = 0; inputOffset < data.length; inputOffset += 3, outputOffset += 4) {
    const remaining = data.length - inputOffset;
    const bits = ((data[inputOffset] ?? 0) << 16) | ((data[inputOffset + 1] ?? 0) << 8) | (data[inputOffset + 2] ?? 0);
    for (let k = 0; k <= Math.min(remaining, 3); k += 1)
      out[outputOffset + k] = BASE64_ALPHABET[(bits >> (18 - 6 * k)) & 63] ?? 0;
  }
  return out;
}
