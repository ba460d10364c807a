import { createHash } from 'node:crypto';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { annotate, appendValues, log, runnerVariable, StepError } from './github.ts';
import { startQuorate, waitForExit } from './quorate.ts';
import { createStepFolder, readReceipt, receiptPath, saveCleanup } from './state.ts';

/* `role` alone, without `run`: one lease of `db creds`, which no process renews. */

export async function issueLease(
  program: string,
  args: readonly string[],
  connection: readonly string[],
): Promise<number> {
  const folder = createStepFolder();
  saveCleanup({ kind: 'lease', folder, program, connection });
  const status = await waitForExit(startQuorate(program, [...args, `--receipt=${receiptPath(folder)}`]));
  const receipt = readReceipt(folder);
  if (typeof receipt === 'object') appendValues('GITHUB_OUTPUT', { lease: receipt.lease ?? '' });
  return status;
}

/** The explicit `revoke` step. */
export async function revokeLease(program: string, args: readonly string[], lease: string): Promise<number> {
  const status = await waitForExit(startQuorate(program, args));
  if (status === 0) writeFileSync(revokedMarker(lease), '');
  return status;
}

/** The post step. @throws StepError if the revocation is not confirmed. */
export async function revokeIssuedLease(program: string, folder: string, connection: readonly string[]): Promise<void> {
  const receipt = readReceipt(folder);
  if (receipt === 'unfinished') {
    annotate('warning', 'quorate was killed before it named its lease: if one was issued, it expires with its TTL');
  }
  const lease = typeof receipt === 'object' ? receipt.lease : undefined;
  if (lease === undefined) return;
  if (existsSync(revokedMarker(lease))) {
    log(`An earlier step has revoked ${lease}.`);
    return;
  }
  const status = await waitForExit(startQuorate(program, ['db', 'revoke', ...connection, '--', lease]));
  if (status !== 0) throw new StepError(`could not confirm that ${lease} is revoked: see the log above`, status);
}

/** Spares the post step a login, which may be single-use or lack the capability that the `revoke` step had. */
function revokedMarker(lease: string): string {
  return join(runnerVariable('RUNNER_TEMP'), `quorate-revoked.${createHash('sha256').update(lease).digest('hex')}`);
}
