import { mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { QuorateError } from '../errors.ts';
import { toFileError } from './file-errors.ts';

/**
 * Creates a folder and any missing parents with mode 0700. Existing folders are unchanged. Node's recursive `mkdir`
 * loops forever below a folder where creation fails with ENOENT, such as /proc (Node 24).
 * @throws QuorateError `file-invalid` if the folder cannot be created or a file has its name.
 */
export async function ensurePrivateFolder(path: string): Promise<void> {
  if (await isFolder(path)) return;
  const parent = dirname(path);
  if (parent !== path) await ensurePrivateFolder(parent);
  try {
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    // Another process may have created it first.
    if (await isFolder(path)) return;
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT' && code !== 'EEXIST') throw toFileError(path, error);
    throw new QuorateError('file-invalid', `cannot create the folder ${path}`, {
      hint: code === 'EEXIST' ? 'A file with that name exists. Use another path.' : 'Use another path.',
    });
  }
}

/** @throws QuorateError `file-invalid` if `path` is inaccessible or below a file. */
async function isFolder(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return false;
    if (code !== 'ENOTDIR') throw toFileError(path, error);
    throw new QuorateError('file-invalid', `a parent of ${path} is not a folder`, {
      hint: 'Use another path.',
    });
  }
}
