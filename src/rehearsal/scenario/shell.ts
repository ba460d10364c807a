import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, symlink } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { PACKAGE_FOLDER } from '../../core/package-info.ts';
import { QuorateError } from '../../core/errors.ts';
import { CleanupWatchdog } from '../../local-cluster/cleanup-watchdog.ts';

/** The folder with links to this quorate and this Node. It comes first on the commands' PATH. */
export const BIN_FOLDER = 'bin';

/** Waits for a line, so that no command starts before the watchdog knows its process group. */
const WAIT_FOR_START_SCRIPT = 'read -r go || exit; exec </dev/null';

export interface ScenarioShellOptions {
  /** Targets of additional symlinks, by path in the rehearsal's folder. */
  readonly links: Readonly<Record<string, string>>;
  readonly variables?: Readonly<Record<string, string>>;
}

export interface ShellCommandResult {
  /** Null if a signal terminated the command. */
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Runs command lines in the rehearsal's folder with `/bin/sh`, so that the printed lines are the ones that run. Each gets
 * a separate process group, because a pipeline must be killed as a whole.
 */
export class ScenarioShell {
  readonly #directory: string;
  readonly #env: Readonly<Record<string, string>>;
  readonly #watchdog: CleanupWatchdog;
  readonly #running = new Map<ChildProcess, Promise<unknown>>();
  #closing: Promise<void> | undefined;

  /** Links this quorate, this Node and the scenario's programs into the folder. Links also work on a `noexec` mount. */
  static async open(
    directory: string,
    { links, variables }: ScenarioShellOptions,
    searchPath = '/usr/bin:/bin',
  ): Promise<ScenarioShell> {
    const bin = join(directory, BIN_FOLDER);
    await mkdir(bin);
    await symlink(join(PACKAGE_FOLDER, 'bin', 'quorate'), join(bin, 'quorate'));
    await symlink(process.execPath, join(bin, 'node'));
    for (const [path, target] of Object.entries(links)) await symlink(target, join(directory, path));
    // No other variable is inherited: the user's tokens, addresses, agents and key rings must stay out of reach.
    const env = {
      ...variables,
      PATH: `${bin}${delimiter}${searchPath}`,
      HOME: directory,
      TMPDIR: directory,
      QUORATE_NODE: process.execPath,
      QUORATE_REHEARSAL: '1',
    };
    return new ScenarioShell(directory, env, await CleanupWatchdog.start());
  }

  private constructor(directory: string, env: Readonly<Record<string, string>>, watchdog: CleanupWatchdog) {
    this.#directory = directory;
    this.#env = env;
    this.#watchdog = watchdog;
  }

  /** @throws QuorateError `cancelled` once the shell is closed; `program-failed` if no process can be started. */
  async run(command: string): Promise<ShellCommandResult> {
    this.#assertOpen();
    const child = spawn('/bin/sh', ['-c', `${WAIT_FOR_START_SCRIPT}\n${command}`], {
      cwd: this.#directory,
      env: this.#env,
      detached: true,
    });
    child.stdin.on('error', () => undefined);
    const closed = once(child, 'close').catch(() => undefined);
    if (child.pid === undefined) throw new QuorateError('program-failed', 'cannot start /bin/sh for the rehearsal');
    this.#running.set(child, closed);
    await this.#guard();
    child.stdin.end('go\n');
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), closed]);
    this.#running.delete(child);
    this.#assertOpen();
    await this.#guard();
    return { status: child.exitCode, stdout, stderr };
  }

  /** Kills the commands that still run, and waits until they have exited. */
  close(): Promise<void> {
    return (this.#closing ??= this.#killAll());
  }

  async #killAll(): Promise<void> {
    for (const group of this.#listGroups()) {
      try {
        process.kill(group, 'SIGKILL');
      } catch {
        // The group has just exited.
      }
    }
    await Promise.all(this.#running.values());
    await this.#watchdog.release();
  }

  #assertOpen(): void {
    if (this.#closing !== undefined) throw createCancelledError();
  }

  #listGroups(): number[] {
    return [...this.#running.keys()].flatMap(({ pid }) => (pid === undefined ? [] : [-pid]));
  }

  #guard(): Promise<void> {
    return this.#watchdog.guard(this.#listGroups());
  }
}

export function createCancelledError(): QuorateError {
  return new QuorateError('cancelled', 'the rehearsal was interrupted');
}
