import { existsSync } from 'node:fs';
import { lstat, rename, rm, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { QuorateError } from '../core/errors.ts';
import { isFileSystemError, toFileError } from '../core/files/file-errors.ts';
import { withFileLock } from '../core/files/file-lock.ts';
import { syncFolder, writeNewFile } from '../core/files/files.ts';
import { ensurePrivateFolder } from '../core/files/make-folder.ts';
import {
  CHECKSUMS_FILE,
  computeFileChecksum,
  KIT_INDEX_FILE,
  type KitFiles,
  PENDING_FOLDER,
  readKitChecksums,
  readKitIndex,
  renderChecksums,
} from './format.ts';

const STAGING_FOLDER = '.quorate-kit.new';
const LOCK_FILE = '.quorate-kit.lock';
const LOCK_TIMEOUT_MS = 30_000;

/**
 * Writes a kit into `folder`, which may hold an earlier kit and other files.
 *
 * The folder may be a mount point, so it cannot be swapped. Instead, the new kit is first written in full beside the
 * old one, and one rename commits it. A failure before that rename leaves the old kit untouched. After it, files are
 * only moved, which the next call completes if this one is killed.
 * @throws QuorateError `file-exists` if a file that no kit wrote is in the way; file errors.
 */
export async function writeRecoveryKit(folder: string, files: KitFiles): Promise<void> {
  await ensurePrivateFolder(folder);
  const busy = (): QuorateError =>
    new QuorateError('file-exists', `another process is writing the kit in ${folder}`, {
      hint: 'Try again when it has finished.',
    });
  await withFileLock(join(folder, LOCK_FILE), { patience: LOCK_TIMEOUT_MS, busy }, async () => {
    const staging = join(folder, STAGING_FOLDER);
    try {
      await installPendingKit(folder);
      await assertReplacesOnlyKitFiles(folder, [...files.keys(), CHECKSUMS_FILE]);
      await rm(staging, { recursive: true, force: true });
      for (const [path, content] of [...files, [CHECKSUMS_FILE, renderChecksums(files)] as const]) {
        await ensurePrivateFolder(dirname(join(staging, path)));
        await writeNewFile(join(staging, path), content);
      }
      await rename(staging, join(folder, PENDING_FOLDER));
      await syncFolder(folder);
      await installPendingKit(folder);
    } catch (error) {
      await rm(staging, { recursive: true, force: true }).catch(() => undefined);
      throw isFileSystemError(error) ? toFileError(folder, error) : error;
    }
  });
}

async function assertReplacesOnlyKitFiles(folder: string, paths: readonly string[]): Promise<void> {
  // Either list is enough, so that a damaged kit can be rewritten.
  const listed = [...(await readKitChecksums(folder)).keys(), ...((await readKitIndex(folder))?.files ?? [])];
  const owned = new Set(listed.length === 0 ? [] : [...listed, KIT_INDEX_FILE, CHECKSUMS_FILE]);
  for (const path of paths) {
    const entry = await lstat(join(folder, path)).catch((error: unknown) => {
      if (isFileSystemError(error) && error.code === 'ENOENT') return undefined;
      throw error;
    });
    if (entry === undefined || (owned.has(path) && !entry.isDirectory())) continue;
    throw new QuorateError('file-exists', `${join(folder, path)} exists, and is not part of a recovery kit`, {
      hint: 'Nothing was changed. Move the file away, or choose another folder.',
    });
  }
}

/** Moves a committed kit into place. The checksums go last, so that a repetition still knows both kits' files. */
async function installPendingKit(folder: string): Promise<void> {
  const pending = join(folder, PENDING_FOLDER);
  const next = await readKitChecksums(pending);
  if (next.size > 0) {
    for (const path of next.keys()) {
      if (!existsSync(join(pending, path))) continue;
      await ensurePrivateFolder(dirname(join(folder, path)));
      await rename(join(pending, path), join(folder, path));
      await syncFolder(dirname(join(folder, path)));
    }
    for (const [path, checksum] of await readKitChecksums(folder)) {
      // A file that was edited since is no longer the one that quorate wrote.
      if (next.has(path) || (await computeFileChecksum(join(folder, path))) !== checksum) continue;
      await rm(join(folder, path));
      if (path.includes('/')) await rmdir(dirname(join(folder, path))).catch(() => undefined);
    }
    await rename(join(pending, CHECKSUMS_FILE), join(folder, CHECKSUMS_FILE));
    await syncFolder(folder);
  }
  await rm(pending, { recursive: true, force: true });
}
