import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { accessSync, appendFileSync, constants, mkdtempSync, statSync, symlinkSync } from 'node:fs';
import { constants as system } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { runnerVariable, StepError } from './github.ts';

/** The signals with which a runner, or a machine that shuts down, stops a step. */
export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Variables that the runner gives to JavaScript actions, and not to `run` steps. One is the cache service's token. */
const ACTION_ONLY = /^(?:INPUT_|ACTIONS_(?:RUNTIME|CACHE|RESULTS)_|STATE_quorate$)/;

export function stepEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !ACTION_ONLY.test(name)));
}

/**
 * Returns the path of the quorate on the PATH. Without one, builds the action's own checkout: the commit that the
 * workflow names, with only the packages that its lock file pins. @throws StepError if the build fails.
 */
export function findOrBuildQuorate(): string {
  const path = process.env['PATH'] ?? '';
  const installed = path
    .split(delimiter)
    .map((folder) => resolve(folder, 'quorate'))
    .find(isProgram);
  if (installed !== undefined) return installed;
  const bin = join(import.meta.dirname, '../bin');
  const { status } = spawnSync('sh', [join(bin, 'setup'), '--program'], { env: stepEnvironment(), stdio: 'inherit' });
  if (status !== 0) throw new StepError('quorate is not on the PATH, and building it failed: see the log above');
  const folder = mkdtempSync(join(runnerVariable('RUNNER_TEMP'), 'quorate-bin.'));
  symlinkSync(join(bin, 'quorate'), join(folder, 'quorate'));
  // For the later steps, and for this step's script.
  appendFileSync(runnerVariable('GITHUB_PATH'), `${folder}\n`);
  process.env['PATH'] = `${folder}${delimiter}${path}`;
  return join(folder, 'quorate');
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** Resolves to the exit status as a shell reports it. @throws StepError if the process cannot be started. */
export function waitForExit(child: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    child.on('error', (error: NodeJS.ErrnoException) => {
      reject(new StepError(`cannot start ${child.spawnfile}: ${error.code ?? error.message}`, 126));
    });
    child.once('exit', (status, signal) => {
      resolve(signal === null ? (status ?? 1) : 128 + system.signals[signal]);
    });
  });
}

/** Starts quorate with the step's own output streams, so that its masks reach the runner without delay. */
export function startQuorate(program: string, args: readonly string[]): ChildProcess {
  // The runner signals only this process, and kills it ten seconds later: revocation has to start at once.
  for (const signal of STOP_SIGNALS) process.on(signal, () => child.kill(signal));
  const child = spawn(program, args, { env: stepEnvironment(), stdio: 'inherit' });
  return child;
}
