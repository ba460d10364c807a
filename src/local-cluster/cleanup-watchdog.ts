import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { QuorateError } from '../core/errors.ts';

/**
 * The watchdog's script. It reads commands until its stdin closes, which happens however the parent exits, even on
 * SIGKILL. It then kills the latest `pids` and removes every `home`. `quit` exits without cleaning up.
 */
const WATCHDOG_SCRIPT = `
signal=$1
shift
pids=
while read -r word value; do
  case $word in
    pids) pids=$value ;;
    home) set -- "$@" "$value" ;;
    quit) exit 0 ;;
  esac
done
[ -z "$pids" ] || kill "-$signal" $pids 2>/dev/null
for home do
  gpgconf --homedir "$home" --kill all >/dev/null 2>&1
  rm -rf -- "$home"
done
exit 0
`;

/**
 * A helper process that briefly outlives this one to clean up after it: it kills servers by process id, and removes
 * GnuPG homes and their agents. It runs in a separate session, so that Ctrl-C does not kill it first.
 */
export class CleanupWatchdog {
  #process: ChildProcess;
  #input: Writable;

  private constructor(process: ChildProcess, input: Writable) {
    this.#process = process;
    this.#input = input;
  }

  /**
   * Starts a watchdog.
   * @param signal the signal to send to the guarded processes.
   * @throws QuorateError `program-failed` if `/bin/sh` cannot be run.
   */
  static async start(signal: NodeJS.Signals = 'SIGKILL'): Promise<CleanupWatchdog> {
    const child = spawn('/bin/sh', ['-c', WATCHDOG_SCRIPT, 'quorate-watchdog', signal.replace('SIG', '')], {
      cwd: '/',
      env: buildMinimalEnvironment(),
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    await once(child, 'spawn').catch(() => {
      throw new QuorateError('program-failed', 'cannot run /bin/sh, which is needed to stop the temporary servers');
    });
    child.unref();
    const input = child.stdin;
    // Node represents the pipe as a socket, which must not keep this process alive.
    if (input instanceof Socket) input.unref();
    input.on('error', () => undefined);
    return new CleanupWatchdog(child, input);
  }

  get pid(): number | undefined {
    return this.#process.pid;
  }

  /** Replaces the list of processes to kill when this one exits. A negative id is a process group. */
  async guard(pids: readonly number[]): Promise<void> {
    await this.#sendCommand(`pids ${pids.join(' ')}`);
  }

  /** Adds a GnuPG home to remove, along with its agent, when this process exits. */
  async guardHome(home: string): Promise<void> {
    if (/[\n\r]|^\s|\s$/.test(home))
      throw new QuorateError(
        'usage',
        'the path of a GnuPG home must not start or end with whitespace, or contain a newline',
      );
    await this.#sendCommand(`home ${home}`);
  }

  /** Stops the watchdog, leaving the guarded processes and homes untouched. */
  async release(): Promise<void> {
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return;
    this.#process.ref();
    const exited = once(this.#process, 'exit');
    this.#input.end('quit\n');
    await exited;
  }

  /** Sends a command. Resolves once the kernel has buffered it, so it is read even if this process dies immediately. */
  #sendCommand(line: string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#input.write(`${line}\n`, (error) => {
        if (error == null) resolve();
        else
          reject(
            new QuorateError('program-failed', 'the watchdog process that stops the temporary servers has exited'),
          );
      });
    });
  }
}

function buildMinimalEnvironment(): NodeJS.ProcessEnv {
  return { PATH: process.env['PATH'] ?? '/usr/bin:/bin' };
}
