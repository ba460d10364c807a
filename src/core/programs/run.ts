import { type ChildProcess, spawn } from 'node:child_process';
import { isAbsolute } from 'node:path';
import { omitUndefined } from '../omit-undefined.ts';
import { OutputCapture } from './output-capture.ts';
import { QuorateError } from '../errors.ts';
import { Secret } from '../secret.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface SubprocessRequest {
  /** A name that is looked up on PATH, or an absolute path. Never a line for a shell. */
  readonly program: string;
  /** One element an argument. No secret: everybody on the machine can read them. */
  readonly args: readonly string[];
  /** What it reads from standard input; nothing without. */
  readonly stdin?: Uint8Array | Secret;
  /** Variables it gets besides the usual few. */
  readonly env?: Environment;
  readonly cwd?: string;
  /** Statuses that are no failure; `any` leaves the judgement to the caller. Default: 0 only. */
  readonly statuses?: readonly number[] | 'any';
  /** The most bytes it may write to standard output. Default 1 MiB. */
  readonly limit?: number;
  /** Milliseconds until it is ended. Without it, it may take as long as a person needs. */
  readonly timeout?: number;
  readonly signal?: AbortSignal | undefined;
  /** Lets its standard error through to the terminal (a prompt to touch a key), and captures none of it. */
  readonly showErrors?: boolean;
  /** What to do when it is missing or fails. */
  readonly hint?: string;
}

export interface SubprocessResult {
  readonly status: number;
  /** In memory of its own: who gets it wipes it where it can be secret. */
  readonly stdout: Uint8Array;
  /** The first 16 KiB, without control characters but newlines. Can quote what the program was given: never print it unread. */
  readonly stderr: string;
}

/**
 * Runs another program to its end: no shell, arguments as a list, an environment of a few harmless variables.
 * @throws QuorateError `program-missing`, `program-failed` (a status that is not accepted, too much output, too long),
 *   `cancelled` (the signal), `bug` (a variable that must not be passed on). None quotes what it read or wrote.
 */
export type SubprocessRunner = (request: SubprocessRequest) => Promise<SubprocessResult>;

/** What every program gets, where it is set: enough for locales, gpg, ssh-agent and prompts for a passphrase. */
const INHERITED_VARIABLES = [
  'PATH',
  'HOME',
  'USER',
  'LOGNAME',
  'LANG',
  'LC_ALL',
  'LC_CTYPE',
  'TMPDIR',
  'TERM',
  'GPG_TTY',
  'GNUPGHOME',
  'SSH_AUTH_SOCK',
  'SSH_ASKPASS',
  'SSH_ASKPASS_REQUIRE',
  'SSH_SK_PROVIDER',
  'DISPLAY',
  'WAYLAND_DISPLAY',
  'XAUTHORITY',
  'XDG_RUNTIME_DIR',
  'DBUS_SESSION_BUS_ADDRESS',
] as const;

/** Never passed on, whoever asks: they change how Node runs, or are themselves the secret. */
const FORBIDDEN_VARIABLES = /^NODE_|^LD_|_TOKEN$|^(?:VAULT|BAO)_.*(?:SECRET|PASSWORD|KEY)/;

const MAX_STDERR_BYTES = 16 << 10;
const MAX_STDOUT_BYTES = 1 << 20;
/** How long a program that was asked to end may take before it is killed. */
const KILL_GRACE_MS = 2_000;

const INSTALL_HINTS: Readonly<Record<string, string>> = {
  'gpg': 'Install GnuPG (Debian: apt-get install gnupg).',
  'ssh-keygen': 'Install OpenSSH 8.2 or later (Debian: apt-get install openssh-client).',
  'bao': 'Install OpenBao, or set QUORATE_BAO to the path of its binary.',
};

/** A `SubprocessRunner` whose programs see the named part of `env` only. */
export function createSubprocessRunner(env: Environment): SubprocessRunner {
  return async (request) => await run(request, env);
}

function run(request: SubprocessRequest, env: Environment): Promise<SubprocessResult> {
  const name = request.program;
  if (request.signal?.aborted === true) return Promise.reject(cancelled(name));
  const environment = childEnvironment(env, request.env ?? {});
  const input = inputBytes(request.stdin);
  const output = new OutputCapture(request.limit ?? MAX_STDOUT_BYTES);
  const errors = new OutputCapture(MAX_STDERR_BYTES);

  return new Promise<SubprocessResult>((resolve, reject) => {
    let failure: QuorateError | undefined;
    const child = start(request, environment);
    let killer: NodeJS.Timeout | undefined;
    const end = (reason: QuorateError): void => {
      if (failure !== undefined) return;
      failure = reason;
      child.kill('SIGTERM');
      killer = setTimeout(() => child.kill('SIGKILL'), KILL_GRACE_MS);
    };
    const timer =
      request.timeout === undefined
        ? undefined
        : setTimeout(() => {
            end(failed(name, `did not exit within ${request.timeout ?? 0} ms`, request.hint));
          }, request.timeout);
    const abort = (): void => {
      end(cancelled(name));
    };
    request.signal?.addEventListener('abort', abort, { once: true });

    const settle = (finish: () => void): void => {
      clearTimeout(timer);
      clearTimeout(killer);
      request.signal?.removeEventListener('abort', abort);
      input.fill(0);
      finish();
      output.wipe();
      errors.wipe();
    };

    child.stdout?.on('data', (chunk: Buffer) => {
      if (!output.add(chunk)) end(failed(name, 'exceeded its output limit', request.hint));
    });
    child.stderr?.on('data', (chunk: Buffer) => {
      errors.add(chunk);
    });
    // A program may end without reading what it is given (EPIPE); its status says whether that was right.
    child.stdin?.on('error', () => undefined);
    child.stdin?.end(input);

    child.on('error', (error: NodeJS.ErrnoException) => {
      if (child.pid !== undefined) return;
      settle(() => {
        reject(missing(name, error.code, request));
      });
    });
    child.on('close', (status, signal) => {
      settle(() => {
        if (failure !== undefined) reject(failure);
        else if (status === null)
          reject(failed(name, `was terminated by ${signal ?? 'a signal'} from outside quorate`, request.hint));
        else if (!accepted(request.statuses, status))
          reject(failed(name, `failed with status ${status}`, request.hint));
        else resolve({ status, stdout: output.bytes(), stderr: printable(errors) });
      });
    });
  });
}

function start(request: SubprocessRequest, env: Record<string, string>): ChildProcess {
  try {
    return spawn(request.program, request.args, {
      shell: false,
      env,
      ...omitUndefined({ cwd: request.cwd }),
      stdio: ['pipe', 'pipe', request.showErrors === true ? 'inherit' : 'pipe'],
    });
  } catch {
    // Node quotes the argument that it could not pass on (one with a NUL in it).
    throw failed(request.program, 'could not be started: an argument contains a NUL byte or is too long', request.hint);
  }
}

function accepted(statuses: SubprocessRequest['statuses'], status: number): boolean {
  return statuses === 'any' || (statuses ?? [0]).includes(status);
}

function childEnvironment(env: Environment, named: Environment): Record<string, string> {
  const result: Record<string, string> = {};
  for (const name of INHERITED_VARIABLES) {
    const value = env[name];
    if (value !== undefined) result[name] = value;
  }
  for (const [name, value] of Object.entries(named)) {
    if (FORBIDDEN_VARIABLES.test(name))
      throw new QuorateError('bug', `the variable ${name} must not be passed to another program`);
    if (value !== undefined) result[name] = value;
  }
  return result;
}

/** A copy, so that wiping by the caller while the pipe still drains cannot change what is sent. */
function inputBytes(stdin: SubprocessRequest['stdin']): Uint8Array {
  const copy = (bytes: Uint8Array): Uint8Array => {
    const own = Buffer.allocUnsafeSlow(bytes.length);
    own.set(bytes);
    return own;
  };
  if (stdin === undefined) return new Uint8Array(0);
  return stdin instanceof Secret ? stdin.expose(copy) : copy(stdin);
}

function printable(errors: OutputCapture): string {
  const bytes = errors.bytes();
  try {
    return new TextDecoder().decode(bytes).replaceAll(/[^\P{Cc}\n]/gu, '');
  } finally {
    bytes.fill(0);
  }
}

function cancelled(name: string): QuorateError {
  return new QuorateError('cancelled', `${name} was cancelled`);
}

function failed(name: string, what: string, hint: string | undefined): QuorateError {
  return new QuorateError('program-failed', `${name} ${what}`, omitUndefined({ hint }));
}

function missing(name: string, code: string | undefined, request: SubprocessRequest): QuorateError {
  // spawn says ENOENT for a missing folder too, and would blame the program.
  const place = request.cwd === undefined || code !== 'ENOENT' ? '' : `, or the folder ${request.cwd} is missing`;
  const what = code === 'ENOENT' ? (isAbsolute(name) ? 'does not exist' : 'is not on PATH') : 'cannot be run';
  const hint = request.hint ?? INSTALL_HINTS[name];
  return new QuorateError('program-missing', `${name} ${what}${place}`, omitUndefined({ hint }));
}
