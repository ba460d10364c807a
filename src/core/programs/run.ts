import { type ChildProcess, spawn } from 'node:child_process';
import { isAbsolute } from 'node:path';
import { omitUndefined } from '../omit-undefined.ts';
import { OutputCapture } from './output-capture.ts';
import { QuorateError } from '../errors.ts';
import { Secret } from '../secret.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface SubprocessRequest {
  /** A name to look up on PATH, or an absolute path. Never a shell command line. */
  readonly program: string;
  /** One element per argument. Must contain no secrets: every local user can read them. */
  readonly args: readonly string[];
  /** The data for standard input. Default: empty. */
  readonly stdin?: Uint8Array | Secret;
  /** Variables in addition to the few that are always inherited. */
  readonly env?: Environment;
  readonly cwd?: string;
  /** The accepted exit statuses; `any` leaves the check to the caller. Default: 0 only. */
  readonly statuses?: readonly number[] | 'any';
  /** The maximum size of standard output in bytes. Default 1 MiB. */
  readonly limit?: number;
  /** Milliseconds until the program is terminated. Default: no limit, for interactive programs. */
  readonly timeout?: number;
  readonly signal?: AbortSignal | undefined;
  /** Passes standard error through to the terminal (for a prompt to touch a key) instead of capturing it. */
  readonly showErrors?: boolean;
  /** The hint to show if the program is missing or fails. */
  readonly hint?: string;
}

export interface SubprocessResult {
  readonly status: number;
  /** A separate allocation, which the caller wipes if it may be secret. */
  readonly stdout: Uint8Array;
  /**
   * The first 16 KiB, without control characters except newlines. May quote the program's input: never print it
   * unchecked.
   */
  readonly stderr: string;
}

/**
 * Runs a program to completion, without a shell and with a minimal environment.
 * @throws QuorateError `program-missing`, `program-failed` (unaccepted status, output limit, timeout), `cancelled` (the
 * signal), `bug` (a forbidden variable). No error quotes the program's input or output.
 */
export type SubprocessRunner = (request: SubprocessRequest) => Promise<SubprocessResult>;

/** The variables that every program inherits: enough for locales, gpg, ssh-agent and passphrase prompts. */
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

/** Variables that are never passed on, even on request: they change how Node runs, or hold secrets. */
const FORBIDDEN_VARIABLES = /^NODE_|^LD_|_TOKEN$|^(?:VAULT|BAO)_.*(?:SECRET|PASSWORD|KEY)/;

const MAX_STDERR_BYTES = 16 << 10;
const MAX_STDOUT_BYTES = 1 << 20;
/** The delay between SIGTERM and SIGKILL. */
const KILL_GRACE_MS = 2_000;

const INSTALL_HINTS: Readonly<Record<string, string>> = {
  'gpg': 'Install GnuPG (Debian: apt-get install gnupg).',
  'ssh-keygen': 'Install OpenSSH 8.2 or later (Debian: apt-get install openssh-client).',
  'bao': 'Install OpenBao, or set QUORATE_BAO to the path of its binary.',
};

/** Creates a `SubprocessRunner` whose programs inherit only `INHERITED_VARIABLES` from `env`. */
export function createSubprocessRunner(env: Environment): SubprocessRunner {
  return async (request) => await run(request, env);
}

function run(request: SubprocessRequest, env: Environment): Promise<SubprocessResult> {
  const name = request.program;
  if (request.signal?.aborted === true) return Promise.reject(createCancelledError(name));
  const environment = buildChildEnvironment(env, request.env ?? {});
  const input = copyInput(request.stdin);
  const output = new OutputCapture(request.limit ?? MAX_STDOUT_BYTES);
  const errors = new OutputCapture(MAX_STDERR_BYTES);

  return new Promise<SubprocessResult>((resolve, reject) => {
    let failure: QuorateError | undefined;
    const child = spawnProgram(request, environment);
    let killTimer: NodeJS.Timeout | undefined;
    const terminate = (reason: QuorateError): void => {
      if (failure !== undefined) return;
      failure = reason;
      child.kill('SIGTERM');
      killTimer = setTimeout(() => child.kill('SIGKILL'), KILL_GRACE_MS);
    };
    const timer =
      request.timeout === undefined
        ? undefined
        : setTimeout(() => {
            terminate(createFailedError(name, `did not exit within ${request.timeout ?? 0} ms`, request.hint));
          }, request.timeout);
    const abort = (): void => {
      terminate(createCancelledError(name));
    };
    request.signal?.addEventListener('abort', abort, { once: true });

    const settle = (finish: () => void): void => {
      clearTimeout(timer);
      clearTimeout(killTimer);
      request.signal?.removeEventListener('abort', abort);
      input.fill(0);
      finish();
      output.wipe();
      errors.wipe();
    };

    child.stdout?.on('data', (chunk: Buffer) => {
      if (!output.add(chunk)) terminate(createFailedError(name, 'exceeded its output limit', request.hint));
    });
    child.stderr?.on('data', (chunk: Buffer) => {
      errors.add(chunk);
    });
    // A program may exit without reading its input (EPIPE); its exit status decides whether it failed.
    child.stdin?.on('error', () => undefined);
    child.stdin?.end(input);

    child.on('error', (error: NodeJS.ErrnoException) => {
      if (child.pid !== undefined) return;
      settle(() => {
        reject(createSpawnError(name, error.code, request));
      });
    });
    child.on('close', (status, signal) => {
      settle(() => {
        if (failure !== undefined) reject(failure);
        else if (status === null)
          reject(
            createFailedError(name, `was terminated by ${signal ?? 'a signal'} from outside quorate`, request.hint),
          );
        else if (!isAcceptedStatus(request.statuses, status))
          reject(createFailedError(name, `failed with status ${status}`, request.hint));
        else resolve({ status, stdout: output.bytes(), stderr: decodeStderr(errors) });
      });
    });
  });
}

function spawnProgram(request: SubprocessRequest, env: Record<string, string>): ChildProcess {
  try {
    return spawn(request.program, request.args, {
      shell: false,
      env,
      ...omitUndefined({ cwd: request.cwd }),
      stdio: ['pipe', 'pipe', request.showErrors === true ? 'inherit' : 'pipe'],
    });
  } catch {
    // Node's error would quote the invalid argument (one that contains a NUL).
    throw createFailedError(
      request.program,
      'could not be started: an argument contains a NUL byte or is too long',
      request.hint,
    );
  }
}

function isAcceptedStatus(statuses: SubprocessRequest['statuses'], status: number): boolean {
  return statuses === 'any' || (statuses ?? [0]).includes(status);
}

function buildChildEnvironment(env: Environment, extra: Environment): Record<string, string> {
  const result: Record<string, string> = {};
  for (const name of INHERITED_VARIABLES) {
    const value = env[name];
    if (value !== undefined) result[name] = value;
  }
  for (const [name, value] of Object.entries(extra)) {
    if (FORBIDDEN_VARIABLES.test(name))
      throw new QuorateError('bug', `the variable ${name} must not be passed to another program`);
    if (value !== undefined) result[name] = value;
  }
  return result;
}

/** Copies the input, so that the caller can wipe it while the pipe is still draining. */
function copyInput(stdin: SubprocessRequest['stdin']): Uint8Array {
  const copy = (bytes: Uint8Array): Uint8Array => {
    const buffer = Buffer.allocUnsafeSlow(bytes.length);
    buffer.set(bytes);
    return buffer;
  };
  if (stdin === undefined) return new Uint8Array(0);
  return stdin instanceof Secret ? stdin.expose(copy) : copy(stdin);
}

function decodeStderr(errors: OutputCapture): string {
  const bytes = errors.bytes();
  try {
    return new TextDecoder().decode(bytes).replaceAll(/[^\P{Cc}\n]/gu, '');
  } finally {
    bytes.fill(0);
  }
}

function createCancelledError(name: string): QuorateError {
  return new QuorateError('cancelled', `${name} was cancelled`);
}

function createFailedError(name: string, problem: string, hint: string | undefined): QuorateError {
  return new QuorateError('program-failed', `${name} ${problem}`, omitUndefined({ hint }));
}

function createSpawnError(name: string, code: string | undefined, request: SubprocessRequest): QuorateError {
  // spawn also reports ENOENT for a missing working folder, and blames the program.
  const folderNote = request.cwd === undefined || code !== 'ENOENT' ? '' : `, or the folder ${request.cwd} is missing`;
  const problem = code === 'ENOENT' ? (isAbsolute(name) ? 'does not exist' : 'is not on PATH') : 'cannot be run';
  const hint = request.hint ?? INSTALL_HINTS[name];
  return new QuorateError('program-missing', `${name} ${problem}${folderNote}`, omitUndefined({ hint }));
}
