import { relative } from 'node:path';
import { slugifyCustodianName } from '../../config/wallet-backup.ts';
import { getSimulatedCustodian, type SimulatedCustodian } from '../../local-cluster/simulated-custodians.ts';
import { formatRelativePath } from '../../core/text-layout.ts';
import {
  MPC_NODE_TO_DESTROY_AND_RESTORE,
  WALLET_REHEARSAL_FILES,
  WALLET_REHEARSAL_FOLDERS,
  REHEARSAL_MPC_NODES,
  type RehearsalMpcNode,
  REHEARSAL_WALLET_NAME,
} from './constants.ts';
import { quoteShellArgument } from '../scenario/format-shell-command.ts';

/* The command lines that both the steps and the suggestions after --keep are made of. */

/** Only a stalled run waits this long. */
const WAIT = '--wait 120';
const PROGRAM = `node ${WALLET_REHEARSAL_FILES.program}`;

export const KEY_SHARE_REFRESH_COORDINATOR_COMMAND = `quorate shares refresh ${REHEARSAL_WALLET_NAME} --next ${WAIT}`;

/** Builds a command that runs on a node. The nodes share one machine here, so each names its folder. */
export function buildMpcNodeShellCommand(
  command: string,
  { name }: RehearsalMpcNode,
  wallet = REHEARSAL_WALLET_NAME,
): string {
  return `quorate ${command} ${wallet} --node ${name} --home ${name}`;
}

export function buildMpcNodeBootCommand(node: RehearsalMpcNode, programArguments: string): string {
  return `${buildMpcNodeShellCommand('node boot', node)} --exec -- ${PROGRAM} ${programArguments}`;
}

export function buildKeygenCommand(node: RehearsalMpcNode): string {
  const nodes = `--node ${node.name} --nodes ${REHEARSAL_MPC_NODES.map(({ name }) => name).join(',')} --threshold ${REHEARSAL_MPC_NODES.length}`;
  return pipeToStore(`${PROGRAM} keygen ${nodes} --mailbox ${WALLET_REHEARSAL_FOLDERS.mail}/keygen`, node);
}

export function buildKeyShareRefreshCommand(node: RehearsalMpcNode, mailbox: string): string {
  return pipeToStore(
    buildMpcNodeBootCommand(node, `refresh --mailbox ${WALLET_REHEARSAL_FOLDERS.mail}/${mailbox}`),
    node,
  );
}

export function buildSignCommand(node: RehearsalMpcNode, message: string, mailbox: string): string {
  return buildMpcNodeBootCommand(node, `sign ${message} --mailbox ${WALLET_REHEARSAL_FOLDERS.mail}/${mailbox}`);
}

function pipeToStore(command: string, node: RehearsalMpcNode): string {
  return `${command} | ${buildMpcNodeShellCommand('shares put', node)} --from-json ${WAIT}`;
}

/** Builds a trial restore of one of north's backups, with two custodians at the node. */
export function buildTrialRestoreCommand(
  directory: string,
  people: readonly SimulatedCustodian[],
  wallet: string,
  backup: string,
): string {
  const [first, second] = MPC_NODE_TO_DESTROY_AND_RESTORE.custodians;
  const asCustodian = (name: string): string => buildGnupgHomeEnvPrefix(directory, getSimulatedCustodian(people, name));
  const piece = (name: string): string => `$BACKUP/pieces/${slugifyCustodianName(name)}.pgp`;
  // gpg reads one key ring, so the first custodian decrypts into a pipe.
  return (
    `BACKUP=${backup}; ${asCustodian(first)} gpg --quiet --decrypt ${piece(first)} | ${asCustodian(second)} ` +
    `${buildMpcNodeShellCommand('shares restore', MPC_NODE_TO_DESTROY_AND_RESTORE, wallet)} --trial --backup $BACKUP --share-fd 0 --share-file ${piece(second)}`
  );
}

/** Builds the GNUPGHOME assignment that selects a person's OpenPGP key, as all people share one machine here. */
export function buildGnupgHomeEnvPrefix(directory: string, { gnupgHome }: SimulatedCustodian): string {
  return `GNUPGHOME=${quoteShellArgument(formatRelativePath(directory, gnupgHome))}`;
}

export function buildSignerFlags(directory: string, { name, sshKeyFile }: SimulatedCustodian): string {
  return `--as ${name} --key ${relative(directory, sshKeyFile)}`;
}
