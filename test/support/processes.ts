import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { waitUntil } from './wait.ts';

/** Whether a process runs; one that ended and was not yet reaped by its parent does not. */
export function isRunning(pid: number): boolean {
  try {
    // The state follows the name in brackets, which may hold anything.
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    return !stat.slice(stat.lastIndexOf(')') + 2).startsWith('Z');
  } catch {
    return false;
  }
}

/**
 * Waits until a process sleeps. A program can run before its parent returns from starting it: only once quorate sleeps
 * again has it told its orphan guard the program's id.
 */
export async function waitUntilSleeping(pid: number): Promise<void> {
  await waitUntil('the process sleeps', () => /^State:\s+S/m.test(readFileSync(`/proc/${pid}/status`, 'utf8')));
}

/** Ids of running processes one of whose arguments contains `text`: a folder's path, mostly. */
export function processesNaming(text: string): readonly number[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => pid !== process.pid && isRunning(pid) && argumentsOf(pid).includes(text));
}

/** Waits until no process names the folder or works in it: commands with relative paths do not name it. */
export async function waitUntilNoProcessIn(directory: string): Promise<void> {
  const worksThere = (pid: string): boolean => {
    try {
      return readlinkSync(`/proc/${pid}/cwd`).startsWith(directory);
    } catch {
      return false;
    }
  };
  await waitUntil(
    'no process is left',
    () => processesNaming(directory).length === 0 && !readdirSync('/proc').some(worksThere),
  );
}

function argumentsOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8');
  } catch {
    return '';
  }
}
