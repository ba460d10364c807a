import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import { ROOT } from '../structure/source-tree.ts';
import { ACTION, inputVariables } from './metadata.ts';

/*
 * A simulation of GitHub's runner on Linux, after its source (actions/runner: NodeScriptActionHandler, ProcessInvoker,
 * FileCommandManager, JobExtension).
 */

type Variables = Readonly<Record<string, string>>;

const SIGINT_TIMEOUT_MS = 7_500;
const SIGTERM_TIMEOUT_MS = 2_500;
const STREAM_TIMEOUT_MS = 5_000;

export interface StepResult {
  readonly status: number | null;
  /** The step's log: masked, and without the mask commands. */
  readonly log: string;
  /** Both streams as they came. */
  readonly raw: string;
  /** The variables that the step exported. */
  readonly env: Variables;
  readonly outputs: Variables;
  readonly state: Variables;
}

export interface JobOptions {
  readonly cwd: string;
  /** The job's variables, besides PATH, HOME and those of the runner. */
  readonly env?: Variables;
  /** A folder that comes first on the PATH. */
  readonly path?: string;
  /** The action's checkout. Default: this one. */
  readonly checkout?: string;
}

export interface StepOptions {
  /** The step's own variables. */
  readonly env?: Variables;
  /** Cancels the step when it resolves. */
  readonly cancel?: Promise<unknown>;
  /** As in a container job: cancelling ends the wait for the step, and no signal reaches it. */
  readonly inContainer?: boolean;
  /** A program, with its arguments, that starts the step in place of this process. */
  readonly parent?: readonly string[];
}

/** One job. Create it inside a test: whatever it leaves running is killed when the test has finished. */
export class Job {
  /** RUNNER_TEMP. Longer than the path of a socket may be, as it can be on a self-hosted runner. */
  readonly temp: string;
  readonly #options: JobOptions;
  readonly #trackingId = `github_${randomUUID()}`;
  readonly #exported: Record<string, string> = {};
  readonly #masks = new Set<string>();
  readonly #postSteps: (() => Promise<StepResult>)[] = [];
  #path: string;

  constructor(options: JobOptions) {
    this.#options = options;
    this.temp = mkdtempSync(join(options.cwd, `runner-${'x'.repeat(100)}`));
    this.#path = [options.path, process.env['PATH']].filter((one) => one !== undefined).join(':');
    onTestFinished(() => {
      for (const { pid } of this.processes()) kill(pid, 'SIGKILL');
    });
  }

  /** A step with `uses`. Its post step runs in `finish`, whatever the result. */
  async use(inputs: Variables, options: StepOptions = {}): Promise<StepResult> {
    const command = (file: string): string[] => [process.execPath, join(this.#options.checkout ?? ROOT, file)];
    const env = { ...options.env, ...inputVariables(inputs), ACTIONS_RUNTIME_TOKEN: 'for-the-cache-service' };
    const main = await this.#step([...(options.parent ?? []), ...command(ACTION.runs.main)], { ...options, env });
    const state = Object.fromEntries(Object.entries(main.state).map(([name, value]) => [`STATE_${name}`, value]));
    this.#postSteps.unshift(() => this.#step(command(ACTION.runs.post), { env: { ...env, ...state } }));
    return main;
  }

  /** A step with `run`. */
  run(script: string, options: StepOptions = {}): Promise<StepResult> {
    return this.#step(['bash', '--noprofile', '--norc', '-eo', 'pipefail', '-c', script], options);
  }

  /** Runs the post steps, that of the last use first. */
  async finish(): Promise<StepResult[]> {
    const results = [];
    for (const post of this.#postSteps.splice(0)) results.push(await post());
    return results;
  }

  /** The processes that the job's steps have started and that still run: the runner's orphans. */
  processes(): { readonly pid: number; readonly args: readonly string[] }[] {
    return readdirSync('/proc')
      .filter((pid) => /^\d+$/.test(pid) && readProc(pid, 'environ').includes(`RUNNER_TRACKING_ID=${this.#trackingId}`))
      .map((pid) => ({ pid: Number(pid), args: readProc(pid, 'cmdline') }));
  }

  async #step([program = '', ...args]: readonly string[], options: StepOptions): Promise<StepResult> {
    const folder = mkdtempSync(join(this.temp, 'file-commands-'));
    const names = ['GITHUB_ENV', 'GITHUB_OUTPUT', 'GITHUB_PATH', 'GITHUB_STATE'] as const;
    for (const name of names) writeFileSync(join(folder, name), '');
    const env = {
      ...{ PATH: this.#path, HOME: this.temp, ...this.#options.env, ...this.#exported, ...options.env },
      ...Object.fromEntries(names.map((name) => [name, join(folder, name)])),
      ...{ GITHUB_ACTIONS: 'true', RUNNER_TEMP: this.temp, RUNNER_TRACKING_ID: this.#trackingId },
    };
    const child = spawn(program, args, { cwd: this.#options.cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
    let [raw, log] = ['', ''];
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on('line', (line) => {
        raw += `${line}\n`;
        log += this.#logLine(line);
      });
    }
    const closed = new Promise((resolve) => child.once('close', resolve));
    const exited = new Promise<number | null>((resolve) => child.once('exit', resolve));
    const cancelled = (options.cancel ?? new Promise(() => undefined)).then(async () => {
      if (options.inContainer === true) return null;
      child.kill('SIGINT');
      await Promise.race([exited, sleep(SIGINT_TIMEOUT_MS)]);
      child.kill('SIGTERM');
      await Promise.race([exited, sleep(SIGTERM_TIMEOUT_MS)]);
      child.kill('SIGKILL');
      return exited;
    });
    const status = await Promise.race([exited, cancelled]);
    if (options.inContainer !== true) await Promise.race([closed, sleep(STREAM_TIMEOUT_MS)]);
    for (const stream of [child.stdout, child.stderr]) stream.destroy();

    const read = (name: (typeof names)[number]): string => readFileSync(join(folder, name), 'utf8');
    const exported = readFileCommands(read('GITHUB_ENV'));
    if ('NODE_OPTIONS' in exported) throw new Error('the runner refuses NODE_OPTIONS in GITHUB_ENV');
    Object.assign(this.#exported, exported);
    this.#path = [...read('GITHUB_PATH').split('\n').filter(Boolean), this.#path].join(':');
    const [outputs, state] = [readFileCommands(read('GITHUB_OUTPUT')), readFileCommands(read('GITHUB_STATE'))];
    return { status, raw, log, env: exported, outputs, state };
  }

  /** A mask applies to the rest of the job; a secret that comes before its mask shows. */
  #logLine(line: string): string {
    const [, escaped] = /^\s*::add-mask::(.*)$/.exec(line) ?? [];
    if (escaped === undefined) return `${[...this.#masks].reduce((text, one) => text.replaceAll(one, '***'), line)}\n`;
    const mask = escaped.replaceAll('%0A', '\n').replaceAll('%0D', '\r').replaceAll('%25', '%');
    for (const part of mask.split(/[\r\n]/)) if (part.trim() !== '') this.#masks.add(part.trim());
    return '';
  }
}

function readProc(pid: string, file: string): string[] {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8').split('\0');
  } catch {
    return [];
  }
}

function kill(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // It has exited since it was listed.
  }
}

/** `NAME=value` and `NAME<<MARK`, lines, `MARK`. */
export function readFileCommands(content: string): Record<string, string> {
  const found: Record<string, string> = {};
  const lines = content.split('\n');
  for (let index = 0; index < lines.length; index += 1) {
    const line = lines[index] ?? '';
    if (line === '') continue;
    const [, key = '', mark] = /^([^=<]+)<<(.+)$/.exec(line) ?? [];
    if (mark === undefined) {
      const at = line.indexOf('=');
      if (at < 1) throw new Error(`the runner takes no such line: ${line}`);
      found[line.slice(0, at)] = line.slice(at + 1);
      continue;
    }
    const end = lines.indexOf(mark, index + 1);
    if (end === -1) throw new Error(`no end for ${key}`);
    found[key] = lines.slice(index + 1, end).join('\n');
    index = end;
  }
  return found;
}
