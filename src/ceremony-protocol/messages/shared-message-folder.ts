import { randomBytes } from 'node:crypto';
import { readdir, rename, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { isQuorateError } from '../../core/errors.ts';
import { toFileError, isFileSystemError } from '../../core/files/file-errors.ts';
import { writeNewFileWithCallback, readTextFile } from '../../core/files/files.ts';

/** The files of a folder that the administrator and the custodians share. None of them contains a secret. */

/** A file without a final newline is assumed to be fully copied once it is unchanged for this long. */
const SETTLED_AFTER_MS = 5000;

/** Writes a one-line file atomically. Every user who may read the folder may read the file. */
export async function writeExchangeFolderFile(folder: string, name: string, line: string): Promise<string> {
  const path = join(folder, name);
  const temporary = join(folder, `.${randomBytes(6).toString('hex')}.new`);
  try {
    const { mode } = await stat(folder);
    const readBits = (mode & 0o050 ? 0o040 : 0) | (mode & 0o005 ? 0o004 : 0);
    await writeNewFileWithCallback(temporary, async (handle) => {
      await handle.writeFile(`${line}\n`);
      // Network and FAT file systems may refuse modes; their mount options decide who reads.
      await handle.chmod(0o600 | readBits).catch(() => undefined);
    });
    await rename(temporary, path);
    return path;
  } catch (error) {
    await unlink(temporary).catch(() => undefined);
    throw isFileSystemError(error) ? toFileError(path, error) : error;
  }
}

/** Lists the files with one of these suffixes. Returns none for an unavailable folder, such as an unmounted volume. */
export async function listExchangeFolderFiles(
  folder: string,
  ...suffixes: readonly string[]
): Promise<readonly string[]> {
  const names = await readdir(folder).catch(() => []);
  return names
    .filter((name) => suffixes.some((suffix) => name.endsWith(suffix)))
    .sort()
    .map((name) => join(folder, name));
}

/** Reads a message file. Returns undefined if it is still being copied, is missing, or is not a regular text file. */
export async function readExchangeFolderFile(path: string): Promise<string | undefined> {
  try {
    const stats = await stat(path);
    // Reading a named pipe would block.
    if (!stats.isFile()) return undefined;
    const text = await readTextFile(path);
    return text.endsWith('\n') || Date.now() - stats.mtimeMs > SETTLED_AFTER_MS ? text : undefined;
  } catch (error) {
    if (isQuorateError(error) || isFileSystemError(error)) return undefined;
    throw error;
  }
}
