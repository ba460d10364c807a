import { spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { relayReports, type Variables } from './control.ts';
import { annotate, appendValues, log, StepError } from './github.ts';
import { findRunnerWorker } from './job-end.ts';
import { stepEnvironment, STOP_SIGNALS } from './quorate.ts';
import { createStepFolder, receiptPath, saveCleanup } from './state.ts';

/** Starts a quorate that outlives this step, and exports its variables. @throws StepError if it does not start. */
export async function provideLaterSteps(program: string, args: readonly string[]): Promise<void> {
  const folder = createStepFolder();
  appendValues('GITHUB_OUTPUT', { receipt: receiptPath(folder) });
  saveCleanup({ kind: 'later-steps', folder });
  const result: { isExported?: true; isCancelled?: true; failure?: Error } = {};
  for (const signal of STOP_SIGNALS) {
    process.on(signal, () => {
      result.isCancelled = true;
      connection.write('stop\n');
    });
  }
  const connection = startSupervisor(folder, [program, ...args]);
  // The supervisor reports the variables after all masks.
  const exited = await relayReports(connection, (variables) => {
    if (result.isCancelled) return;
    try {
      exportVariables(variables);
      result.isExported = true;
    } catch (error) {
      result.failure = error as Error;
    }
    connection.write(result.isExported ? 'detach\n' : 'stop\n');
  });
  if (exited === undefined) {
    if (result.isExported) return;
    throw new StepError('the process that supervises quorate ended before the secrets were exported');
  }
  saveCleanup(undefined);
  const reason = result.isCancelled ? 'the step was cancelled' : 'see its error above';
  throw result.failure ?? new StepError(`quorate did not provide the secrets: ${reason}`, exited.status || 1);
}

function startSupervisor(folder: string, command: readonly string[]): Duplex {
  const args = [
    ...[join(import.meta.dirname, 'supervisor.ts'), folder, String(findRunnerWorker() ?? '')],
    ...[...command, `--receipt=${receiptPath(folder)}`],
    // The holder's environment is then exactly the variables to export, whatever this step's own variables are.
    '--pristine',
    // One expiring credential must not take the other credentials and files away from the running steps.
    '--on-expiry=ignore',
    ...['--', process.execPath, join(import.meta.dirname, 'holder.ts')],
  ];
  // Without `--`, Node would load the file of quorate's --env-file itself.
  const supervisor = spawn(process.execPath, ['--', ...args], {
    detached: true,
    // With RUNNER_TRACKING_ID, so that the runner kills these processes if the post step does not stop them.
    env: stepEnvironment(),
    // The runner waits for every process that has the step's output streams open.
    stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
  });
  supervisor.unref();
  return supervisor.stdio[3] as Duplex;
}

function exportVariables(variables: Variables): void {
  const exported: Record<string, string> = {};
  for (const [name, value] of Object.entries(variables)) {
    // The runner would read such a name as the start of a value. It is not quoted: it may be a piece of a secret.
    if (/[=<\r\n]/.test(name)) throw new StepError('a variable name contains < or a line break: check env-file');
    if (name.toUpperCase() === 'NODE_OPTIONS') annotate('warning', 'GitHub does not let a step export NODE_OPTIONS');
    else exported[name] = value;
  }
  appendValues('GITHUB_ENV', exported);
  log(`Exported until the job ends: ${Object.keys(exported).join(', ')}`);
}
