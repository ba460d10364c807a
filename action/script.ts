import type { Socket } from 'node:net';
import { listenForStop, sendReport } from './control.ts';
import { appendValues } from './github.ts';
import { startQuorate, waitForExit } from './quorate.ts';
import { createStepFolder, receiptPath, saveCleanup } from './state.ts';

/** The shell of a step with `shell: bash`. */
const SHELL = ['bash', '--noprofile', '--norc', '-eo', 'pipefail', '-c'];

/** Runs the `run` input under quorate, which revokes when the script exits. Resolves to quorate's exit status. */
export async function runScript(program: string, args: readonly string[], script: string): Promise<number> {
  const folder = createStepFolder();
  const receipt = receiptPath(folder);
  appendValues('GITHUB_OUTPUT', { receipt });
  saveCleanup({ kind: 'script', folder });
  // In a container job the runner signals `docker exec`, which passes nothing on: the post step stops the script.
  const waiting: Socket[] = [];
  listenForStop(folder, (connection) => {
    waiting.push(connection);
    quorate.kill('SIGINT');
  });
  const quorate = startQuorate(program, [...args, `--receipt=${receipt}`, '--', ...SHELL, script]);
  const status = await waitForExit(quorate).finally(() => {
    saveCleanup(undefined);
  });
  for (const connection of waiting) {
    sendReport(connection, { type: 'exited', status });
    connection.end();
  }
  return status;
}
