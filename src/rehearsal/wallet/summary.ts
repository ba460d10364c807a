import { relative } from 'node:path';
import { FOLDERS } from './cast.ts';
import { quoteWord, wrapCommand } from './command-line.ts';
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
      ? renderNextCommands(rehearsal)
      : ['  The clusters are stopped. Delete the folder when you no longer need it.']),
  ];
}

function renderNextCommands({ directory, next }: WalletRehearsal): string[] {
  const folder = quoteWord(directory);
  const groups = [
    { title: 'The clusters are running', commands: [`cd ${folder}`, `export PATH="$PWD/${FOLDERS.bin}:$PATH"`] },
    ...next,
    { title: 'Stop the clusters, and delete the files', commands: [`quorate rehearse --stop ${folder}`] },
  ];
  return groups.flatMap(({ title, commands }) => [
    `  # ${title}`,
    ...commands.flatMap((command) => wrapCommand(command, '  ', '      ')),
  ]);
}
