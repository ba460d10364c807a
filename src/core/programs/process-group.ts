import { closeSync, openSync } from 'node:fs';
import { listProcesses, type ProcessEntry, readProcess } from '../platform/processes.ts';

/** Reports whether this process is in its terminal's foreground, so that Ctrl-C reaches its children directly. */
export function isForegroundProcess(): boolean {
  const self = readProcess('self');
  return self !== undefined && self.group === self.foreground;
}

export function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}

function sendSignal(target: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, signal);
  } catch {
    // It has exited, or belongs to another user.
    return false;
  }
}

/**
 * A program and the processes that it started, except daemons that started their own session.
 *
 * Without a terminal the program leads a new session. With one it has to stay in quorate's process group, because Node can
 * create a group only together with a session, which would cut it off from `/dev/tty`, Ctrl-C and Ctrl-Z. Its processes are
 * then found by their ancestry.
 */
export class ProcessGroup {
  readonly #leader: number;
  readonly #isSession: boolean;
  readonly #isLeaderRunning: () => boolean;
  readonly #startTime: number;
  /** Start times by PID. A process stays a member after its parent has exited. */
  #memberStartTimes = new Map<number, number>();

  constructor(leader: number, isSession: boolean, isLeaderRunning: () => boolean) {
    this.#leader = leader;
    this.#isSession = isSession;
    this.#isLeaderRunning = isLeaderRunning;
    this.#startTime = isSession ? 0 : (readProcess(leader)?.startTime ?? Infinity);
  }

  /** Sends the signal to each member once. */
  signal(signal: NodeJS.Signals): void {
    const members = this.#members();
    // One call for the whole group also reaches a process that is being forked.
    if (this.#isSession) sendSignal(-this.#leader, signal);
    else if (members === undefined && this.#isLeaderRunning()) sendSignal(this.#leader, signal);
    for (const { pid, group } of members ?? []) if (!this.#isSession || group !== this.#leader) sendSignal(pid, signal);
  }

  /** @param thorough whether to search for members outside the leader's process group, which takes some milliseconds. */
  isRunning(thorough = true): boolean {
    const hasGroup = this.#isSession && sendSignal(-this.#leader, 0);
    if (this.#isSession && !hasGroup && !thorough) return false;
    const members = this.#members();
    return members === undefined ? hasGroup || this.#isLeaderRunning() : members.length > 0;
  }

  #members(): readonly ProcessEntry[] | undefined {
    const processes = listProcesses();
    if (processes === undefined) return undefined;
    if (this.#isSession) return processes.filter(({ session }) => session === this.#leader);
    const self = processes.find(({ pid }) => pid === process.pid);
    const inSession = processes.filter(({ session }) => session === self?.session);
    // As PID 1 of a container, quorate adopts orphans itself.
    const parents = new Set(inSession.map(({ pid }) => pid).filter((pid) => pid !== 1));
    const members = new Set(
      inSession.filter(
        ({ pid, parent, group, startTime }) =>
          this.#memberStartTimes.get(pid) === startTime ||
          (pid === this.#leader && this.#isLeaderRunning()) ||
          // An orphan in the group that the shell created for quorate. Other pipeline members started earlier.
          (group === process.pid && pid !== process.pid && startTime >= this.#startTime && !parents.has(parent)),
      ),
    );
    const children = Map.groupBy(inSession, ({ parent }) => parent);
    for (const { pid } of members) for (const child of children.get(pid) ?? []) members.add(child);
    this.#memberStartTimes = new Map([...members].map(({ pid, startTime }) => [pid, startTime]));
    return [...members];
  }
}
