import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chown, mkdir, open, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { writeNewFile } from '../../core/files/files.ts';
import { getProcFdPathOfFolder } from '../../core/platform/inspect-file-descriptors.ts';
import type { SubprocessRunner } from '../../core/programs/run.ts';
import { buildPostgresProcessTag } from '../../local-cluster/stop-running-rehearsal.ts';
import { reserveFreePorts } from '../../local-cluster/ports.ts';
import { createCancelledError } from '../scenario/shell.ts';
import {
  describeServerFailure,
  isChildProcessRunning,
  startProcessUnderWatchdog,
  WAIT_THEN_EXEC_SHELL_SCRIPT,
} from '../../local-cluster/server-process.ts';
import { CleanupWatchdog } from '../../local-cluster/cleanup-watchdog.ts';
import { pollUntil } from '../../core/retry.ts';

const DATA_FOLDER = 'data';
const LOG_FILE = 'server.log';
const PASSWORD_FILE = 'initial.password';
const POLL_INTERVAL_MS = 40;
const START_TIMEOUT_MS = 120_000;
const STOP_TIMEOUT_MS = 15_000;
/** PostgreSQL's immediate shutdown. Unlike SIGKILL, it waits for the child processes and frees the shared memory. */
const STOP_SIGNAL = 'SIGQUIT';
/**
 * The path of the folder's inherited descriptor. PostgreSQL opens its files by absolute paths. If quorate runs as root,
 * PostgreSQL runs as an unprivileged user, who cannot enter the private parent folders.
 */
const INHERITED_FOLDER = getProcFdPathOfFolder(3);

interface PostgresOptions {
  /** The folder of PostgreSQL's programs. */
  readonly binaries: string;
  /** A new folder for the server's data and log. */
  readonly folder: string;
  readonly superuser: { readonly name: string; readonly password: string };
  readonly run: SubprocessRunner;
  readonly signal: AbortSignal;
}

interface Account {
  readonly uid: number;
  readonly gid: number;
}

/** A PostgreSQL server on 127.0.0.1 that requires passwords. It stops when this process exits, unless it is kept. */
export class TemporaryPostgres {
  readonly port: number;
  readonly #options: PostgresOptions;
  readonly #account: Account | undefined;
  readonly #watchdog: CleanupWatchdog;
  #child: ChildProcess | undefined;

  /**
   * Starts the server.
   * @throws QuorateError `program-failed` with the end of the log; `cancelled`. No process is left after an error.
   */
  static async start(options: PostgresOptions): Promise<TemporaryPostgres> {
    const account = process.geteuid?.() === 0 ? await findUnprivilegedAccount(options.run) : undefined;
    const [port = 0] = await reserveFreePorts(1);
    const postgres = new TemporaryPostgres(options, port, account, await CleanupWatchdog.start(STOP_SIGNAL));
    try {
      await postgres.#initialise();
      await postgres.#serve();
      return postgres;
    } catch (error) {
      await postgres.discard();
      throw error;
    }
  }

  private constructor(options: PostgresOptions, port: number, account: Account | undefined, watchdog: CleanupWatchdog) {
    this.port = port;
    this.#options = options;
    this.#account = account;
    this.#watchdog = watchdog;
  }

  /** Stops the server and deletes its data. The log stays. */
  async discard(): Promise<void> {
    const child = this.#child;
    if (child?.pid !== undefined && isChildProcessRunning(child)) {
      const processGroup = -child.pid;
      const exited = once(child, 'exit');
      const timer = setTimeout(() => process.kill(processGroup, 'SIGKILL'), STOP_TIMEOUT_MS);
      process.kill(processGroup, STOP_SIGNAL);
      await exited;
      clearTimeout(timer);
    }
    await this.#watchdog.release();
    await rm(join(this.#options.folder, DATA_FOLDER), { recursive: true, force: true });
  }

  /** Lets the server outlive this process. Call `writeRehearsalStateFile` first, or nothing can stop it. */
  releaseWatchdog(): Promise<void> {
    return this.#watchdog.release();
  }

  async #initialise(): Promise<void> {
    const { folder, superuser } = this.#options;
    const passwordFile = join(folder, PASSWORD_FILE);
    await mkdir(folder, { mode: 0o700 });
    await writeNewFile(join(folder, LOG_FILE), '');
    await writeNewFile(passwordFile, superuser.password);
    try {
      if (this.#account !== undefined) {
        for (const path of [passwordFile, folder]) await chown(path, this.#account.uid, this.#account.gid);
      }
      const initdb = await this.#spawn('initdb', [
        `--username=${superuser.name}`,
        `--pwfile=${this.#locate(PASSWORD_FILE)}`,
        ...['--auth=scram-sha-256', '--encoding=UTF8', '--no-locale', '--no-sync'],
      ]);
      await this.#waitUntil(() => !isChildProcessRunning(initdb));
      if (initdb.exitCode !== 0) throw await this.#describeFailure('could not be initialised');
    } finally {
      await rm(passwordFile, { force: true });
    }
  }

  async #serve(): Promise<void> {
    const { folder } = this.#options;
    const server = await this.#spawn('postgres', [
      `--port=${this.port}`,
      '--listen_addresses=127.0.0.1',
      // The default socket folder belongs to the machine's own PostgreSQL.
      '--unix_socket_directories=',
      '--fsync=off',
      buildPostgresProcessTag(folder),
    ]);
    await this.#waitUntil(async () => {
      if (!isChildProcessRunning(server)) throw await this.#describeFailure('exited while starting');
      // Unlike an open port, the log cannot belong to another server. `readTextFile` would reject a growing file.
      return (await readFile(join(folder, LOG_FILE), 'utf8')).includes('ready to accept connections');
    });
  }

  async #spawn(program: string, args: readonly string[]): Promise<ChildProcess> {
    const { binaries, folder } = this.#options;
    const log = await open(join(folder, LOG_FILE), 'a');
    const folderHandle = await open(folder, 'r');
    const command = [join(binaries, program), '-D', this.#locate(DATA_FOLDER), ...args];
    try {
      const child = spawn('/bin/sh', ['-c', WAIT_THEN_EXEC_SHELL_SCRIPT, 'quorate-postgres', ...command], {
        ...this.#account,
        cwd: '/',
        // The user's PG* variables would change the server, and a locale would translate the log.
        env: { PATH: '/usr/bin:/bin', LC_ALL: 'C' },
        detached: true,
        stdio: ['pipe', log.fd, log.fd, folderHandle.fd],
      });
      this.#child = child;
      // The whole group, because initdb has child processes.
      await startProcessUnderWatchdog(child, `PostgreSQL's ${program}`, (pid) => this.#watchdog.guard([-pid]));
      return child;
    } finally {
      await Promise.all([log.close(), folderHandle.close()]);
    }
  }

  /** Returns the path under which PostgreSQL reaches a file of its folder. */
  #locate(name: string): string {
    return join((this.#account === undefined ? undefined : INHERITED_FOLDER) ?? this.#options.folder, name);
  }

  async #waitUntil(isDone: () => boolean | Promise<boolean>): Promise<void> {
    const check = async (): Promise<boolean> => {
      if (await isDone()) return true;
      if (this.#options.signal.aborted) throw createCancelledError();
      return false;
    };
    const isReady = await pollUntil(check, Boolean, { timeoutMs: START_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS });
    if (!isReady) throw await this.#describeFailure('is not ready after 2 minutes');
  }

  #describeFailure(problem: string): Promise<QuorateError> {
    const user = this.#account === undefined ? '' : ` as user ${this.#account.uid} (it refuses to run as root)`;
    return describeServerFailure(`PostgreSQL ${problem}${user}`, join(this.#options.folder, LOG_FILE));
  }
}

/** Prefers `nobody`, because `postgres` can read the data of the machine's real databases. */
async function findUnprivilegedAccount(run: SubprocessRunner): Promise<Account> {
  for (const name of ['nobody', 'postgres']) {
    const [uid, gid] = await Promise.all(
      ['-u', '-g'].map(async (option) => {
        const { status, stdout } = await run({ program: 'id', args: [option, name], statuses: 'any' });
        return status === 0 ? Number(new TextDecoder().decode(stdout)) : undefined;
      }),
    );
    if (uid !== undefined && gid !== undefined) return { uid, gid };
  }
  throw new QuorateError('program-failed', 'PostgreSQL refuses to run as root, and there is no user "nobody"', {
    hint: 'Run the rehearsal as an ordinary user.',
  });
}
