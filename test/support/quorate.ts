import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, open, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, type Writable } from 'node:stream';
import type { ProcessIo } from '../../src/cli/command-context.ts';
import { atEnd } from './at-end.ts';
import { isolateCustodian } from './custodian-home.ts';
import { routeCommand } from './edge-routes.ts';
import { RUN_MARK } from './run-mark.ts';
import { waitUntil } from './wait.ts';

/** The program as it is published, which `sh bin/setup --tests` keeps up to date: it starts in a fifth of the time of its source. */
export const MAIN = join(import.meta.dirname, '../../dist/quorate.cjs');
/** What Node is given to run it, as the launcher does. */
export const PROGRAM: readonly string[] = ['--use-openssl-ca', MAIN];
/** The launcher, which runs the bundle. */
export const LAUNCHER = join(import.meta.dirname, '../../bin/quorate');

interface QuorateOptions {
  readonly cwd: string;
  /** All variables but PATH, HOME and the mark of the run. */
  readonly env?: Readonly<Record<string, string>>;
  /** Standard input, which ends after it; with `undefined` it is empty, and with `null` it stays open. */
  readonly input?: string | Uint8Array | null;
  /** How many pipes are open from descriptor 3 on; see `Running.give`. */
  readonly pipes?: number;
  /** Runs the bundle by its launcher. */
  readonly launcher?: boolean;
}

export interface Ended {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Running {
  readonly pid: number;
  readonly ended: Promise<Ended>;
  readonly child: ChildProcess;
  /** Writes to a descriptor from 3 on, and closes it. */
  give(descriptor: number, text: string): void;
}

const running: ChildProcess[] = [];

atEnd(() => {
  for (const child of running.splice(0)) if (child.exitCode === null) child.kill('SIGKILL');
});

/** Starts `quorate ARGS` as a process of its own, without a terminal. */
export function startQuorate(given: readonly string[], options: QuorateOptions): Running {
  const { args, env } = routeCommand(given, options.cwd, options.env);
  const { PATH = '', HOME = '' } = process.env;
  const pipes = Array.from({ length: options.pipes ?? 0 }, () => 'pipe' as const);
  const [command, first] = options.launcher === true ? [LAUNCHER, []] : [process.execPath, PROGRAM];
  const child = spawn(command, [...first, ...args], {
    cwd: options.cwd,
    env: { PATH, HOME, ...RUN_MARK, ...isolateCustodian(env) },
    stdio: ['pipe', 'pipe', 'pipe', ...pipes],
  });
  running.push(child);
  const ended = new Promise<Ended>((resolve, reject) => {
    const [stdout, stderr]: [Buffer[], Buffer[]] = [[], []];
    child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
    child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk));
    child.on('error', reject);
    child.on('close', (status) => {
      resolve({ status, stdout: Buffer.concat(stdout).toString(), stderr: Buffer.concat(stderr).toString() });
    });
  });
  child.stdin.on('error', () => undefined);
  if (options.input !== null) child.stdin.end(options.input ?? '');
  return {
    pid: child.pid ?? 0,
    ended,
    child,
    give(descriptor, text) {
      const pipe = child.stdio[descriptor] as Writable | null | undefined;
      if (pipe === null || pipe === undefined) throw new Error(`descriptor ${descriptor} is no pipe`);
      pipe.on('error', () => undefined);
      pipe.end(text);
    },
  };
}

/** Waits until it has written that to standard error, from now on. */
export async function untilSaid({ child }: Running, text: string): Promise<void> {
  let said = '';
  child.stderr?.on('data', (chunk: Buffer) => (said += chunk.toString()));
  await waitUntil(`it says: ${text}`, () => said.includes(text));
}

/** Runs it in this process, which takes a fraction of the time: for what kills nothing. */
export async function quorateHere(given: readonly string[], { cwd, env: variables }: QuorateOptions): Promise<Ended> {
  const { args, env } = routeCommand(given, cwd, variables);
  const { main } = await import('../../src/main/command-table.ts');
  const { PATH = '', HOME = '' } = process.env;
  const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()];
  stdin.end();
  const streams = { stdin, stdout, stderr } as unknown as Pick<ProcessIo, 'stdin' | 'stdout' | 'stderr'>;
  const signal = new AbortController().signal;
  const past = await takePast(args);
  const status = await main(past.args, {
    ...streams,
    cwd,
    env: { PATH, HOME, ...RUN_MARK, ...isolateCustodian(env) },
    signal,
  });
  const text = (stream: PassThrough): string => ((stream.read() as Buffer | null) ?? '').toString();
  const [out, error] = await past.end();
  return { status, stdout: text(stdout) + out, stderr: text(stderr) + error };
}

/**
 * What goes past the streams that a command is given would come out of this process: files take what `db creds` writes to
 * standard output, and what the script writes that `db exec` or `exec` runs.
 */
async function takePast(
  args: readonly string[],
): Promise<{ readonly args: readonly string[]; readonly end: () => Promise<readonly [out: string, error: string]> }> {
  const isScript = args.slice(-4, -1).join(' ') === '-- sh -c';
  const isSecret = args[0] === 'db' && args[1] === 'creds' && !args.includes('--output');
  if (!isScript && !isSecret) return { args, end: () => Promise.resolve(['', '']) };
  const folder = await mkdtemp(join(tmpdir(), 'quorate-here-'));
  const names = [join(folder, 'out'), join(folder, 'error')] as const;
  const [out, error] = [await open(names[0], 'w'), await open(names[1], 'w')];
  return {
    args: isScript
      ? [...args.slice(0, -1), `exec >> ${names[0]} 2>> ${names[1]} < /dev/null\n${args.at(-1) ?? ''}`]
      : [...args, '--fd', out.fd.toString()],
    async end() {
      await Promise.all([out.close(), error.close()]);
      const texts = [await readFile(names[0], 'utf8'), await readFile(names[1], 'utf8')] as const;
      await rm(folder, { recursive: true });
      return texts;
    },
  };
}

/** Commands that only talk to servers, and read and write files; and `db exec` and `exec` of a script, or of a program that is silent. */
const TALKING =
  /^(?:ceremony (?:check|join|records)|custodian (?:ticket|check|enroll|sign|verify)|db (?:setup|doctor|leases|rotate-root|creds|renew|revoke|exec(?=.* -- (?:sh -c|true$|touch )))|exec(?=.* -- sh -c )|secrets due|(?:shares|separation|deploy|edge) \w+|node tls|node boot(?!.* --exec )|status|watch --once)(?: |$)/s;
/** Words by which a command writes past its streams in yet another way. */
const PAST = new Set(['--fd', '--mask', 'github', 'gitlab']);
/** Variables that are read from the process's own environment. */
const OF_PROCESS = /^(?:NODE_|SSL_|CREDENTIALS_DIRECTORY$)/;

/** The commands that this test file has run as a process. */
const shown = new Set<string>();
atEnd(() => {
  shown.clear();
});

/**
 * Runs it to its end. The first time in a test file it is a process, which shows that the program as it is published does
 * it and ends; after that, a command of `TALKING` runs in this process: see `quorateHere`.
 */
export function quorate(args: readonly string[], options: QuorateOptions): Promise<Ended> {
  const [command] = TALKING.exec(args.join(' ')) ?? [];
  const isPlain =
    options.input === undefined &&
    options.launcher !== true &&
    !args.some((one) => PAST.has(one)) &&
    !Object.keys(options.env ?? {}).some((name) => OF_PROCESS.test(name));
  if (command !== undefined && isPlain && shown.has(command)) return quorateHere(args, options);
  if (command !== undefined) shown.add(command);
  return startQuorate(args, options).ended;
}

/** The code of the error that was printed, undefined when none was. */
export function errorCode({ stderr }: Ended): string | undefined {
  return /^error {2}([a-z-]+):/m.exec(stderr)?.[1] ?? (/^cancelled {2}/m.test(stderr) ? 'cancelled' : undefined);
}
