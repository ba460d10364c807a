import { setImmediate } from 'node:timers/promises';
import type { ChildProcessGroup, ChildProcessGroupExit } from '../core/programs/child-process-group.ts';
import type { ChildWatchdog } from '../core/programs/kill-orphaned-child.ts';
import { isForegroundProcess } from '../core/programs/process-group.ts';
import { systemClock } from '../core/retry.ts';

/** The grace period for a program to exit, unless its credential expires sooner. */
export const STOP_GRACE_MS = 30_000;
const POLL_INTERVAL_MS = 50;
/** Limits the wait after SIGKILL, which a process in uninterruptible sleep or owned by another user survives. */
const KILL_WAIT_MS = 1_000;

/** Signals that a terminal sends to its whole foreground process group. */
const TERMINAL_SIGNALS: ReadonlySet<NodeJS.Signals> = new Set(['SIGINT', 'SIGQUIT']);
export const STOP_SIGNALS: ReadonlySet<NodeJS.Signals> = new Set([...TERMINAL_SIGNALS, 'SIGTERM']);

/** One run of the user's program, including its child processes. */
export class SupervisedProgram {
  readonly job: ChildProcessGroup;
  /**
   * Resolves when the program has exited. After a stop request or a fatal signal, it also waits for the child
   * processes.
   */
  readonly ended: Promise<ChildProcessGroupExit>;
  readonly #warn: (text: string) => void;
  readonly #exitController = new AbortController();
  #isStopping = false;
  #isTerminated = false;
  #killedAt = Infinity;

  constructor(job: ChildProcessGroup, guard: ChildWatchdog, warn: (text: string) => void) {
    this.job = job;
    this.#warn = warn;
    this.ended = job.ended.then(async (exit) => {
      // After Ctrl-C, the program's exit may be seen before quorate's own SIGINT.
      await setImmediate();
      if (this.#isStopping || exit.signal !== null) await this.#awaitChildProcesses();
      guard.dismiss();
      this.#exitController.abort();
      return exit;
    });
  }

  /**
   * Passes on a signal that quorate received. A request to stop goes to all of the program's processes. Other signals go to
   * the program alone, because SIGHUP or SIGUSR1 would kill its workers.
   */
  forward(signal: NodeJS.Signals): void {
    if (!STOP_SIGNALS.has(signal) || this.#exitController.signal.aborted) {
      this.job.kill(signal);
      return;
    }
    this.#isStopping = true;
    this.#isTerminated ||= signal === 'SIGTERM';
    // The terminal has already sent the signal. `isRunning` records the group's members before their parents exit.
    if (TERMINAL_SIGNALS.has(signal) && isForegroundProcess()) this.job.group.isRunning();
    else this.job.group.signal(signal);
  }

  /** Sends SIGTERM to all processes unless it was already sent, and SIGKILL at `killAt`. */
  stop(killAt: number, killWarning: string): void {
    if (this.#exitController.signal.aborted) return;
    if (!this.#isTerminated) this.forward('SIGTERM');
    void this.after(killAt - Date.now(), () => {
      if (this.#killedAt !== Infinity) return;
      this.#warn(killWarning);
      this.#killedAt = Date.now();
      this.job.group.signal('SIGKILL');
    });
  }

  /** Runs `action` after a delay, unless the program has ended by then. */
  async after(delayMs: number, action: () => void): Promise<void> {
    const { signal } = this.#exitController;
    const dueAt = systemClock.now() + delayMs;
    // One sleep lasts at most 24 days, and --drain may be longer.
    do await systemClock.sleep(dueAt - systemClock.now(), signal);
    while (!signal.aborted && systemClock.now() < dueAt);
    if (!signal.aborted) action();
  }

  async #awaitChildProcesses(): Promise<void> {
    const { group } = this.job;
    if (!group.isRunning()) return;
    // A shell's background processes ignore SIGINT.
    this.stop(Date.now() + STOP_GRACE_MS, "the program's child processes have not exited: killing them");
    while (group.isRunning() && Date.now() < this.#killedAt + KILL_WAIT_MS) await systemClock.sleep(POLL_INTERVAL_MS);
    if (group.isRunning()) this.#warn("the program's child processes could not be killed, and are still running");
  }
}
