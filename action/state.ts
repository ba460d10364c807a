import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { appendValues, runnerVariable } from './github.ts';

/** The work that a main step leaves for its post step. It contains no secret. */
export type Cleanup = { readonly folder: string } & (
  | { readonly kind: 'script' | 'later-steps' }
  | { readonly kind: 'lease'; readonly program: string; readonly connection: readonly string[] }
);

/** Called before anything is issued, because the runner may kill the main step at any time. The last call counts. */
export function saveCleanup(cleanup: Cleanup | undefined): void {
  appendValues('GITHUB_STATE', { quorate: cleanup === undefined ? '' : JSON.stringify(cleanup) });
}

export function loadCleanup(): Cleanup | undefined {
  const text = process.env['STATE_quorate'] ?? '';
  return text === '' ? undefined : (JSON.parse(text) as Cleanup);
}

/** Creates the private folder of one use of the action, for its receipt and its control socket. */
export function createStepFolder(): string {
  return mkdtempSync(join(runnerVariable('RUNNER_TEMP'), 'quorate.'));
}

export function receiptPath(folder: string): string {
  return join(folder, 'receipt.json');
}

/** The fields that the action reads: `lease` from `db creds`, `proved` from `exec` and `db exec`. */
interface Receipt {
  readonly lease?: string;
  readonly proved?: boolean;
}

/** quorate creates the file when it starts (`unfinished`), fills it when it is done, and deletes it if it fails. */
export function readReceipt(folder: string): Receipt | 'unfinished' | 'missing' {
  try {
    return JSON.parse(readFileSync(receiptPath(folder), 'utf8')) as Receipt;
  } catch (error) {
    return error instanceof SyntaxError ? 'unfinished' : 'missing';
  }
}
