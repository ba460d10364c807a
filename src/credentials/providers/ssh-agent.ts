import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';
import type { SubprocessRunner } from '../../core/programs/run.ts';
import type { Secret } from '../../core/secret.ts';

const INSTALL_OPENSSH_HINT = 'Install OpenSSH (Debian: apt-get install openssh-client).';
/** Generous, for heavily loaded machines. A process that fails is detected immediately. */
const AGENT_TIMEOUT_MS = 30_000;
const POLL_INTERVAL_MS = 2;

/**
 * Passes the key to `ssh-add` through a FIFO, so that the key is never on disk. `ssh-add` looks for the certificate
 * next to the key file. An anonymous pipe does not work: on macOS it has mode 0660, which `ssh-add` rejects.
 */
const SSH_ADD_SCRIPT = `umask 077; mkfifo "$0" || exit; exec 3<&0; cat <&3 >"$0" &
ssh-add -q -t "$1" "$0" </dev/null; status=$?; kill $! 2>/dev/null; exit $status`;

/** An ssh-agent dedicated to one program. It exits with quorate, even if quorate is killed. */
export class PrivateSshAgent {
  /** The path for SSH_AUTH_SOCK. */
  readonly socket: string;
  readonly #folder: string;
  readonly #run: SubprocessRunner;
  readonly #wrapperProcess: ChildProcess;
  #keyCount = 0;

  private constructor(folder: string, run: SubprocessRunner, wrapperProcess: ChildProcess) {
    this.socket = join(folder, 'agent');
    this.#folder = folder;
    this.#run = run;
    this.#wrapperProcess = wrapperProcess;
  }

  /**
   * Starts the agent.
   * @param folder a folder with mode 0700.
   * @throws QuorateError `program-missing`, `program-failed`.
   */
  static async start(folder: string, run: SubprocessRunner, path: string): Promise<PrivateSshAgent> {
    // ssh-agent does not fork (-D). The shell kills it when quorate exits and so closes the shell's standard input.
    const script =
      'command -v ssh-agent >/dev/null || exit; ssh-agent -D -a "$0" >/dev/null 2>&1 & cat >/dev/null; kill $!; wait $!';
    const wrapperProcess = spawn('sh', ['-c', script, join(folder, 'agent')], {
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
      env: { PATH: path },
    });
    wrapperProcess.on('error', () => undefined);
    wrapperProcess.stdin.on('error', () => undefined);
    const agent = new PrivateSshAgent(folder, run, wrapperProcess);
    const deadline = Date.now() + AGENT_TIMEOUT_MS;
    while (!existsSync(agent.socket)) {
      if (wrapperProcess.pid === undefined || wrapperProcess.exitCode !== null || Date.now() > deadline) {
        await agent.stop();
        throw new QuorateError('program-failed', 'cannot start ssh-agent', { hint: INSTALL_OPENSSH_HINT });
      }
      await pause(POLL_INTERVAL_MS);
    }
    return agent;
  }

  /**
   * Adds a key and its certificate with a lifetime of `seconds`.
   * @throws QuorateError `program-failed`.
   */
  async add(key: Secret, certificate: string, seconds: number): Promise<void> {
    const file = join(this.#folder, `key-${(this.#keyCount += 1)}`);
    await writeFile(`${file}-cert.pub`, certificate, { flag: 'wx', mode: 0o600 });
    // The agent's clock counts whole seconds, so it drops a key up to a second early.
    await this.#run({
      program: 'sh',
      args: ['-c', SSH_ADD_SCRIPT, file, String(Math.max(1, Math.ceil(seconds) + 1))],
      stdin: key,
      env: { SSH_AUTH_SOCK: this.socket },
      timeout: 30_000,
      hint: INSTALL_OPENSSH_HINT,
    }).finally(() => Promise.all([file, `${file}-cert.pub`].map((path) => rm(path, { force: true }))));
  }

  /**
   * Stops the agent, which discards its keys.
   * @returns whether the agent has exited.
   */
  async stop(): Promise<boolean> {
    const { exitCode, signalCode } = this.#wrapperProcess;
    if (this.#wrapperProcess.pid === undefined || exitCode !== null || signalCode !== null)
      return !existsSync(this.socket);
    const exited = new Promise<void>((resolve) => {
      this.#wrapperProcess.once('exit', () => {
        resolve();
      });
    });
    this.#wrapperProcess.stdin?.end();
    await Promise.race([exited, pause(AGENT_TIMEOUT_MS, undefined, { ref: false })]);
    return !existsSync(this.socket);
  }
}
