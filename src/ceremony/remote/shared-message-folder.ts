import { randomBytes } from 'node:crypto';
import { readdir, rename, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { isQuorateError } from '../../core/errors.ts';
import { toFileError, isFileSystemError } from '../../core/files/file-errors.ts';
import { writeNewFileWithCallback, readTextFile } from '../../core/files/files.ts';

/** The files of a folder that the administrator and the custodians share. None of them contains a secret. */

/** A file without a final newline that has not changed for this long is not still being copied. */
const SETTLED_AFTER_MS = 5000;

/** Writes one line in one step. Every user who may read the folder may read the file. */
export async function writeExchangeFolderFile(folder: string, name: string, line: string): Promise<string> {
  const path = join(folder, name);
  const temporary = join(folder, `.${randomBytes(6).toString('hex')}.new`);
  try {
    const { mode } = await stat(folder);
    const readers = (mode & 0o050 ? 0o040 : 0) | (mode & 0o005 ? 0o004 : 0);
    await writeNewFileWithCallback(temporary, async (handle) => {
      await handle.writeFile(`${line}\n`);
      // Network and FAT file systems may refuse modes; their mount options decide who reads.
      await handle.chmod(0o600 | readers).catch(() => undefined);
    });
    await rename(temporary, path);
    return path;
  } catch (error) {
    await unlink(temporary).catch(() => undefined);
    throw isFileSystemError(error) ? toFileError(path, error) : error;
  }
}

/** Lists the files with one of these endings. A folder that is unavailable, such as an unmounted share, has none. */
export async function listExchangeFolderFiles(
  folder: string,
  ...endings: readonly string[]
): Promise<readonly string[]> {
  const names = await readdir(folder).catch(() => []);
  return names
    .filter((name) => endings.some((ending) => name.endsWith(ending)))
    .sort()
    .map((name) => join(folder, name));
}

/** Returns undefined for a file that is still being copied, is gone, or is not a regular text file. */
export async function readExchangeFolderFile(path: string): Promise<string | undefined> {
  try {
    const file = await stat(path);
    // Reading a named pipe would block.
    if (!file.isFile()) return undefined;
    const text = await readTextFile(path);
    return text.endsWith('\n') || Date.now() - file.mtimeMs > SETTLED_AFTER_MS ? text : undefined;
  } catch (error) {
    if (isQuorateError(error) || isFileSystemError(error)) return undefined;
    throw error;
  }
}
