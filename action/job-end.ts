import { existsSync, readFileSync } from 'node:fs';

/* Detects a job that ended without its post step. On a self-hosted runner, quorate would otherwise keep renewing. */

const POLL_INTERVAL_MS = 1_000;

/** Returns the id of the runner's process for this job. Undefined in a container, and without Linux's /proc. */
export function findRunnerWorker(): number | undefined {
  return isRunnerWorker(process.ppid) ? process.ppid : undefined;
}

function isRunnerWorker(pid: number): boolean {
  try {
    // The name, and a state other than zombie.
    return /^\d+ \(Runner\.Worker\) [^Z]/.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

/** Calls `onEnd` when the worker is gone, or the step's folder: the runner empties RUNNER_TEMP between jobs. */
export function watchForJobEnd(folder: string, worker: number | undefined, onEnd: () => void): void {
  const timer = setInterval(() => {
    if (existsSync(folder) && (worker === undefined || isRunnerWorker(worker))) return;
    clearInterval(timer);
    onEnd();
  }, POLL_INTERVAL_MS);
}
