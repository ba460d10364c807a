import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import type { Readable, Writable } from 'node:stream';
import { omitUndefined } from '../omit-undefined.ts';
import { QuorateError } from '../errors.ts';
import type { Secret } from '../secret.ts';
import { OutputCapture } from './output-capture.ts';
import type { ChildWatchdog } from './kill-orphaned-child.ts';
import { hasControllingTerminal, ProcessGroup } from './process-group.ts';

export interface ChildProcessGroupOptions {
  /** The program and its arguments, never a shell command line. The program is looked up on the PATH in `env`. */
  readonly command: readonly string[];
  /** The complete environment. */
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  /** A secret piped to the job on a descriptor (0 is standard input). It can be read once. */
  readonly input?: { readonly descriptor: number; readonly text: Secret };
  /** Captures up to this many bytes of standard output instead of passing it through; 0 discards it. */
  readonly capture?: number;
  /** Open descriptors above 2 that it inherits under the same numbers. */
  readonly descriptors?: readonly number[];
  /** With a guard, the program also gets its own session if there is no terminal: see `ProcessGroup`. */
  readonly guard?: ChildWatchdog;
}

/** A job's exit status, or the signal that terminated it. */
export interface ChildProcessGroupExit {
  readonly status: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** A child process that shares quorate's standard streams. */
export interface ChildProcessGroup {
  /** Forwards a signal, unless the job has exited. */
  kill(signal: NodeJS.Signals): void;
  readonly group: ProcessGroup;
  /** Resolves when the program itself exits, even if its children are still running. */
  readonly ended: Promise<ChildProcessGroupExit>;
  /**
   * The captured output. Resolves once the job and its children have closed standard output, or on a signal after the
   * job's exit. The caller wipes it.
   */
  readonly output?: Promise<Uint8Array>;
}

/**
 * Starts a job.
 * @throws QuorateError `program-missing`, with the exit status of env(1): 127 not found, 126 cannot be run.
 */
export async function startChildProcessGroup(request: ChildProcessGroupOptions): Promise<ChildProcessGroup> {
  const { command, env, cwd, input, capture, descriptors = [], guard } = request;
  const [program = '', ...args] = command;
  const stdio: ('inherit' | 'ignore' | 'pipe' | number)[] = ['inherit', 'inherit', 'inherit'];
  if (capture !== undefined) stdio[1] = capture === 0 ? 'ignore' : 'pipe';
  const assign = (descriptor: number, source: 'pipe' | number): void => {
    while (stdio.length < descriptor) stdio.push('ignore');
    stdio[descriptor] = source;
  };
  for (const descriptor of descriptors) assign(descriptor, descriptor);
  if (input !== undefined) assign(input.descriptor, 'pipe');
  const detached = guard !== undefined && !hasControllingTerminal();
  const child = (() => {
    try {
      return spawn(program, args, { env, cwd, stdio, detached, shell: false });
    } catch (error) {
      // Node's error would quote the argument or variable that cannot be passed on.
      const { code = '' } = error as NodeJS.ErrnoException;
      if (code === 'E2BIG') throw createArgumentLimitError(program, env);
      const cause = code.startsWith('ERR_') ? 'an argument or variable contains a NUL byte' : code;
      throw createSpawnError(program, `cannot be run: ${cause}`, 126);
    }
  })();
  if (child.pid !== undefined) guard?.watch(detached ? -child.pid : child.pid);
  const output = child.stdout === null ? undefined : captureOutput(child.stdout, capture ?? 0);
  const ended = new Promise<ChildProcessGroupExit>((resolve) => {
    // Not `close`: the job's background processes may hold the standard streams open.
    child.once('exit', (status, signal) => {
      resolve({ status, signal });
    });
  });
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', (error: NodeJS.ErrnoException) => {
      reject(
        error.code === 'ENOENT'
          ? createSpawnError(program, 'was not found', 127)
          : createSpawnError(program, 'cannot be run', 126),
      );
    });
  });
  child.on('error', () => undefined);
  if (input !== undefined) writeSecretToPipe(child.stdio[input.descriptor] as Writable | null, input.text);
  return {
    ended,
    group: new ProcessGroup(Number(child.pid), detached, () => child.exitCode === null && child.signalCode === null),
    ...omitUndefined({ output }),
    kill(signal) {
      if (!child.kill(signal)) child.stdout?.destroy();
    },
  };
}

function captureOutput(stream: Readable, limit: number): Promise<Uint8Array> {
  const captured = new OutputCapture(limit);
  return new Promise((resolve) => {
    stream.on('error', () => undefined);
    stream.on('data', (chunk: Buffer) => captured.add(chunk));
    stream.once('close', () => {
      resolve(captured.bytes());
      captured.wipe();
    });
  });
}

/** Writes a secret to a job's pipe. The job may ignore or close the pipe without causing an error. */
function writeSecretToPipe(pipe: Writable | null, text: Secret): void {
  if (pipe === null) return;
  pipe.on('error', () => undefined);
  const copy = text.expose((bytes) => Uint8Array.from(bytes));
  pipe.end(copy, () => copy.fill(0));
}

function createArgumentLimitError(program: string, env: ChildProcessGroupOptions['env']): QuorateError {
  const bytes = Object.entries(env).reduce((sum, [name, value]) => sum + Buffer.byteLength(name + value) + 2, 0);
  const message = `${program} cannot be run: its arguments and ${bytes} bytes of variables exceed the system's limit`;
  return new QuorateError('program-missing', message, {
    hint: 'getconf ARG_MAX shows the limit. Pass large values in files.',
    exit: 126,
  });
}

/** Returns the status that a shell reports for a job. */
export const toShellExitStatus = ({ status, signal }: ChildProcessGroupExit): number =>
  status ?? 128 + constants.signals[signal ?? 'SIGKILL'];

function createSpawnError(program: string, problem: string, exit: number): QuorateError {
  return new QuorateError('program-missing', `${program} ${problem}`, {
    hint: 'After --, pass a program and its arguments, not a shell command line.',
    exit,
  });
}
