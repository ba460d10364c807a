import { relative } from 'node:path';
import { renderNextCommands } from '../scenario/next-commands.ts';
import type { WalletRehearsal } from './rehearse.ts';

/** Renders the result of a wallet rehearsal for people. */
export function renderSummary(rehearsal: WalletRehearsal, elapsedMs: number): string[] {
  const { directory, publicKey, signatures, record, recordVerified, log, verified, kept } = rehearsal;
  const outcome = verified ? 'the wallet lost a node, and signs again' : 'VERIFICATION FAILED';
  const valid = signatures.filter((one) => one.verified).length;
  return [
    '',
    `REHEARSAL completed in ${Math.round(elapsedMs / 1000)} s: ${outcome}`,
    '',
    `  folder      ${directory}`,
    `  public key  ${publicKey}`,
    `  signatures  ${valid} of ${signatures.length} verified`,
    `  record      ${relative(directory, record)} (${recordVerified ? 'verified' : 'NOT verified'})`,
    `  output      ${relative(directory, log)} has the output of every command`,
    '',
    ...(kept
      ? renderNextCommands(directory, rehearsal.next, 'clusters')
      : ['  The clusters are stopped. Delete the folder when you no longer need it.']),
  ];
}
