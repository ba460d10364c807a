import { relative } from 'node:path';
import type { MadeUpCustodian } from '../custodians.ts';
import { shownPath } from '../../core/layout.ts';
import { FILES, FOLDERS, NODES, type RehearsalNode, WALLET } from './cast.ts';
import { quoteWord } from '../scenario/command-line.ts';

/* The command lines that both the steps and the suggestions after --keep are made of. */

/** Only a stalled run waits this long. */
const WAIT = '--wait 120';
const PROGRAM = `node ${FILES.program}`;

export const RELAY_COMMAND = `quorate shares refresh ${WALLET} --next ${WAIT}`;

/** Builds a command that runs on a node. The nodes share one machine here, so each names its folder. */
export function buildNodeCommand(command: string, { name }: RehearsalNode): string {
  return `quorate ${command} ${WALLET} --node ${name} --home ${name}`;
}

export function buildBootCommand(node: RehearsalNode, programArguments: string): string {
  return `${buildNodeCommand('node boot', node)} --exec -- ${PROGRAM} ${programArguments}`;
}

export function buildKeygenCommand(node: RehearsalNode): string {
  const nodes = `--node ${node.name} --nodes ${NODES.map(({ name }) => name).join(',')} --threshold ${NODES.length}`;
  return pipeToStore(`${PROGRAM} keygen ${nodes} --mailbox ${FOLDERS.mail}/keygen`, node);
}

export function buildRefreshCommand(node: RehearsalNode, mailbox: string): string {
  return pipeToStore(buildBootCommand(node, `refresh --mailbox ${FOLDERS.mail}/${mailbox}`), node);
}

export function buildSignCommand(node: RehearsalNode, message: string, mailbox: string): string {
  return buildBootCommand(node, `sign ${message} --mailbox ${FOLDERS.mail}/${mailbox}`);
}

function pipeToStore(command: string, node: RehearsalNode): string {
  return `${command} | ${buildNodeCommand('shares put', node)} --from-json ${WAIT}`;
}

/** Builds the assignment that selects a person's OpenPGP key, in place of their own machine. */
export function selectKeyring(directory: string, { gnupgHome }: MadeUpCustodian): string {
  return `GNUPGHOME=${quoteWord(shownPath(directory, gnupgHome))}`;
}

export function buildSignerOptions(directory: string, { name, sshKeyFile }: MadeUpCustodian): string {
  return `--as ${name} --key ${relative(directory, sshKeyFile)}`;
}
