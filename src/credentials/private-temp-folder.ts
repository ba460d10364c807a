import { spawn } from 'node:child_process';
import { mkdtemp, readdir, rename, rm, stat, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isQuorateError } from '../core/errors.ts';
import { toFileError } from '../core/files/file-errors.ts';
import { replaceFile } from '../core/files/files.ts';
import { isTmpfs, SHARED_MEMORY_FOLDER } from '../core/platform/memory.ts';

const PREFIX = 'quorate-exec-';
/** A run that has just made its folder has not yet locked it. */
const MIN_STALE_FOLDER_AGE_MS = 60_000;

/**
 * Holds a lock on the folder as long as quorate lives, whose end closes its standard input, and then removes it: a process
 * that is killed removes nothing. It waits for the lock, as whoever
 * looks whether it is held has it for a moment. macOS has no flock: there, it writes its PID into the lock file.
 */
const LOCK_AND_CLEANUP_SCRIPT = 'exec 9>"$0/lock" && { flock 9 || echo $$ >&9; }; cat >/dev/null; rm -rf -- "$0"';
/** Removes a folder that nobody holds any more: its warden was killed too. */
const REMOVE_STALE_FOLDER_SCRIPT =
  'exec 9>>"$0/lock" && if read -r pid <"$0/lock"; then ! kill -0 "$pid"; else flock -n 9; fi && rm -rf -- "$0"';

/** A folder of mode 0700 for what only the program may read; in memory where the system has such a place. */
export class PrivateFolder {
  readonly path: string;
  readonly #release: () => void;
  #reserved = 0;

  private constructor(path: string, release: () => void) {
    this.path = path;
    this.#release = release;
  }

  /**
   * Removes what killed runs of the same user have left as well.
   * @param warn is called if the system has no folder in memory.
   * @throws QuorateError `file-invalid`.
   */
  static async make(
    env: Readonly<Record<string, string | undefined>>,
    warn?: (message: string) => void,
  ): Promise<PrivateFolder> {
    const chosen = env['XDG_RUNTIME_DIR'] ?? '';
    for (const base of [chosen, SHARED_MEMORY_FOLDER, tmpdir()]) {
      if (base === '') continue;
      const path = await mkdtemp(join(base, PREFIX)).catch(() => undefined);
      if (path === undefined) continue;
      const isUsersChoice = base === chosen && isTmpfs(SHARED_MEMORY_FOLDER) === true;
      if (!isUsersChoice && isTmpfs(base) !== true)
        warn?.('no tmpfs available: secret files are stored on disk until the program exits');
      const warden = run(LOCK_AND_CLEANUP_SCRIPT, path);
      void removeStaleFolders(base, path);
      return new PrivateFolder(path, () => warden.stdin?.end());
    }
    throw toFileError(tmpdir(), { code: 'EACCES' });
  }

  /** Returns a path for `write` that no other credential uses. */
  reserve(kind: string): string {
    return join(this.path, `${kind}-${(this.#reserved += 1)}`);
  }

  /**
   * Writes files of mode 0600 into a reserved folder, and replaces its earlier files in one step.
   * @throws QuorateError `file-missing`, `file-invalid`.
   */
  async write(place: string, files: Readonly<Record<string, string | Uint8Array>>): Promise<void> {
    try {
      const next = await mkdtemp(`${place}.`);
      for (const [file, text] of Object.entries(files)) await replaceFile(join(next, file), text);
      await symlink(next, `${next}.link`);
      await rename(`${next}.link`, place);
      // Whoever has opened the old ones keeps them.
      for (const other of await readdir(this.path)) {
        const path = join(this.path, other);
        if (path.startsWith(`${place}.`) && path !== next) await rm(path, { recursive: true, force: true });
      }
    } catch (error) {
      throw isQuorateError(error) ? error : toFileError(place, error);
    }
  }

  async remove(): Promise<void> {
    await rm(this.path, { recursive: true, force: true });
    this.#release();
  }
}

function run(script: string, folder: string): ReturnType<typeof spawn> {
  // In a session of its own: what a terminal or a killed group is sent does not reach it.
  const child = spawn('sh', ['-c', script, folder], { stdio: ['pipe', 'ignore', 'ignore'], detached: true, env: {} });
  child.on('error', () => undefined);
  child.stdin.on('error', () => undefined);
  child.unref();
  (child.stdin as unknown as { unref(): void }).unref();
  return child;
}

async function removeStaleFolders(base: string, own: string): Promise<void> {
  // Not from userInfo(), which fails for a user without an entry in /etc/passwd, as containers have.
  const uid = process.getuid?.();
  for (const name of await readdir(base).catch(() => [])) {
    const path = join(base, name);
    if (!name.startsWith(PREFIX) || path === own) continue;
    const found = await stat(path).catch(() => undefined);
    if (found !== undefined && found.uid === uid && Date.now() - found.mtimeMs > MIN_STALE_FOLDER_AGE_MS)
      run(REMOVE_STALE_FOLDER_SCRIPT, path).stdin?.end();
  }
}
