import { mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { QuorateError } from '../errors.ts';
import { toFileError } from './file-errors.ts';

/**
 * Makes a folder, and those above it that are missing, for their owner alone (mode 0700); one that is there stays as it is.
 * Node's own recursive `mkdir` never ends below a folder in which none can be made and that says "no such file", as /proc
 * does (Node 24).
 * @throws QuorateError `file-invalid` where none can be made, or something else has its name.
 */
export async function ensurePrivateFolder(path: string): Promise<void> {
  if (await isFolder(path)) return;
  const above = dirname(path);
  if (above !== path) await ensurePrivateFolder(above);
  try {
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    // Another process may have been faster.
    if (await isFolder(path)) return;
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT' && code !== 'EEXIST') throw toFileError(path, error);
    throw new QuorateError('file-invalid', `cannot create the folder ${path}`, {
      hint: code === 'EEXIST' ? 'A file with that name exists. Use another path.' : 'Use another path.',
    });
  }
}

/** @throws QuorateError `file-invalid` for what cannot be looked at, or is below a file. */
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
