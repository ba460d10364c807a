import { randomBytes } from 'node:crypto';
import { promises } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { QuorateError } from '../errors.ts';
import { getBootAndPidNamespaceId, readProcess } from '../platform/processes.ts';
import { toFileError } from './file-errors.ts';

const MAX_RETRY_DELAY_MS = 60;
const UNKNOWN_START = '0';

/**
 * Runs `work` under a machine-wide lock. Each contender creates its own lock file and then checks for others, so of two
 * simultaneous contenders at least one sees the other and backs off. Files of dead processes are removed, so a crash
 * blocks no later run; names are unique, so removal cannot affect a later contender.
 * @param lock the path prefix of the lock files; the process identity and a random suffix are appended.
 * @param patience how long to wait for the lock, in milliseconds.
 * @param busy creates the error thrown on timeout.
 * @throws file errors, and any error from `work`.
 */
export async function withFileLock<T>(
  lock: string,
  { patience, busy }: { readonly patience: number; readonly busy: () => QuorateError },
  work: () => Promise<T>,
): Promise<T> {
  const lockFile = `${lock}.${process.pid}.${readProcess('self')?.startTime ?? UNKNOWN_START}.${randomBytes(6).toString('hex')}`;
  const scope = `${getBootAndPidNamespaceId()}\n`;
  const deadline = performance.now() + patience;
  for (;;) {
    await promises.writeFile(lockFile, scope, { flag: 'wx', mode: 0o600 }).catch((error: unknown) => {
      throw toFileError(lockFile, error);
    });
    try {
      if (!(await isHeldByAnother(lock, lockFile))) return await work();
    } finally {
      await promises.unlink(lockFile).catch(() => undefined);
    }
    if (performance.now() >= deadline) throw busy();
    await pause(Math.ceil(Math.random() * MAX_RETRY_DELAY_MS));
  }
}

/**
 * Reports whether the lock is held, or whether its last holder was killed (`cut off`). Also returns `free` if that
 * cannot be determined: on another machine, in another container, or after a reboot.
 */
export async function readLockState(lock: string): Promise<'free' | 'held' | 'cut off'> {
  const folder = dirname(lock);
  const names = await promises.readdir(folder).catch(() => []);
  const scope = `${getBootAndPidNamespaceId()}\n`;
  let cutOff: boolean | undefined;
  for (const name of names.filter((one) => one.startsWith(`${basename(lock)}.`))) {
    const [pid = '', start = ''] = name.slice(basename(lock).length + 1).split('.');
    const isSameScope = (await promises.readFile(join(folder, name), 'utf8').catch(() => undefined)) === scope;
    if (isSameScope && isAlive(Number(pid), start)) return 'held';
    cutOff = isSameScope && cutOff !== false;
  }
  return cutOff === true ? 'cut off' : 'free';
}

async function isHeldByAnother(lock: string, lockFile: string): Promise<boolean> {
  const folder = dirname(lock);
  let isHeld = false;
  for (const name of await promises.readdir(folder)) {
    if (!name.startsWith(`${basename(lock)}.`) || name === basename(lockFile)) continue;
    const [pid = '', start = ''] = name.slice(basename(lock).length + 1).split('.');
    if (isAlive(Number(pid), start)) isHeld = true;
    else await promises.unlink(join(folder, name)).catch(() => undefined);
  }
  return isHeld;
}

/** Reports whether the process is running and its PID has not been reused. */
function isAlive(pid: number, start: string): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') return false;
  }
  const currentStart = readProcess(pid)?.startTime;
  // Other users' processes may be hidden.
  return currentStart === undefined || start === UNKNOWN_START || String(currentStart) === start;
}
