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
 * Runs `work` while nobody else on this machine runs such work under the name `lock`. Everybody who wants to puts a file of
 * their own beside the others', then looks whether there is another's: of two that come at once at least one sees the
 * other, and steps back. A file whose process is gone counts for nothing, so that a crash blocks nobody, and as no two have
 * one name, removing it can hurt nobody who came since.
 * @param lock a path; the files are called that, and the process and a number after it.
 * @param patience how long to wait for another to come to its end, in milliseconds.
 * @param busy what is thrown after that.
 * @throws as files do; whatever `work` throws.
 */
export async function withFileLock<T>(
  lock: string,
  { patience, busy }: { readonly patience: number; readonly busy: () => QuorateError },
  work: () => Promise<T>,
): Promise<T> {
  const own = `${lock}.${process.pid}.${readProcess('self')?.startTime ?? UNKNOWN_START}.${randomBytes(6).toString('hex')}`;
  const scope = `${getBootAndPidNamespaceId()}\n`;
  const until = performance.now() + patience;
  for (;;) {
    await promises.writeFile(own, scope, { flag: 'wx', mode: 0o600 }).catch((error: unknown) => {
      throw toFileError(own, error);
    });
    try {
      if (!(await anotherHolds(lock, own))) return await work();
    } finally {
      await promises.unlink(own).catch(() => undefined);
    }
    if (performance.now() >= until) throw busy();
    await pause(Math.ceil(Math.random() * MAX_RETRY_DELAY_MS));
  }
}

/**
 * Whether somebody does work under the name `lock`, or whoever did it last was killed. `free` also where that cannot be
 * known: on another machine, in another container, and after a restart.
 */
export async function readLockState(lock: string): Promise<'free' | 'held' | 'cut off'> {
  const folder = dirname(lock);
  const names = await promises.readdir(folder).catch(() => []);
  const scope = `${getBootAndPidNamespaceId()}\n`;
  let cutOff: boolean | undefined;
  for (const name of names.filter((one) => one.startsWith(`${basename(lock)}.`))) {
    const [pid = '', start = ''] = name.slice(basename(lock).length + 1).split('.');
    const isHere = (await promises.readFile(join(folder, name), 'utf8').catch(() => undefined)) === scope;
    if (isHere && isAlive(Number(pid), start)) return 'held';
    cutOff = isHere && cutOff !== false;
  }
  return cutOff === true ? 'cut off' : 'free';
}

async function anotherHolds(lock: string, own: string): Promise<boolean> {
  const folder = dirname(lock);
  let found = false;
  for (const name of await promises.readdir(folder)) {
    if (!name.startsWith(`${basename(lock)}.`) || name === basename(own)) continue;
    const [pid = '', start = ''] = name.slice(basename(lock).length + 1).split('.');
    if (isAlive(Number(pid), start)) found = true;
    else await promises.unlink(join(folder, name)).catch(() => undefined);
  }
  return found;
}

/** Whether the process is there, and no later one of its number. */
function isAlive(pid: number, start: string): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') return false;
  }
  const now = readProcess(pid)?.startTime;
  // Not every user's processes can be seen.
  return now === undefined || start === UNKNOWN_START || String(now) === start;
}
