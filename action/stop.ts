import { setTimeout as sleep } from 'node:timers/promises';
import { requestStop } from './control.ts';
import { annotate, log, StepError } from './github.ts';
import { readReceipt, receiptPath } from './state.ts';

/** quorate's exit status for a revocation that is not confirmed. */
const UNCONFIRMED_STATUS = 125;
/** quorate's default --revoke-timeout, and a margin. */
const RECEIPT_TIMEOUT_MS = 65_000;
const POLL_INTERVAL_MS = 100;

/** Stops the quorate of a main step, if it still runs. @throws StepError unless it confirms the revocation. */
export async function stopQuorate(folder: string, kind: 'script' | 'later-steps'): Promise<void> {
  const exited = await requestStop(folder);
  if (exited === undefined) await waitForReceipt(folder);
  if (kind === 'later-steps' && (exited === undefined || exited.early !== undefined)) {
    const how = exited?.early === undefined ? 'its supervisor is gone' : `status ${exited.status} at ${exited.early}`;
    annotate('warning', `quorate ended before the job did (${how}): later steps may have lost their credentials`);
  }
  const receipt = readReceipt(folder);
  if (exited?.status !== 0 && (typeof receipt !== 'object' || receipt.proved !== true)) {
    const message = 'quorate could not confirm that every credential is revoked: the rest expire with their TTL';
    throw new StepError(message, UNCONFIRMED_STATUS);
  }
  log(`quorate has cleaned up. Receipt: ${receiptPath(folder)}`);
}

/** A quorate whose parent was killed may still be revoking, and the runner kills it after the last post step. */
async function waitForReceipt(folder: string): Promise<void> {
  const deadline = Date.now() + RECEIPT_TIMEOUT_MS;
  while (readReceipt(folder) === 'unfinished' && Date.now() < deadline) await sleep(POLL_INTERVAL_MS);
}
