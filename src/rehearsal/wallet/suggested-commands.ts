import { slugifyCustodianName } from '../../config/wallet-backup.ts';
import { type SimulatedCustodian, getSimulatedCustodian } from '../../local-cluster/simulated-custodians.ts';
import type { SuggestedCommands } from '../scenario/run-scenario.ts';
import { REHEARSAL_MPC_NODES, MPC_NODE_TO_DESTROY_AND_RESTORE, REHEARSAL_WALLET_NAME } from './constants.ts';
import {
  buildMpcNodeShellCommand,
  buildKeyShareRefreshCommand,
  buildSignCommand,
  KEY_SHARE_REFRESH_COORDINATOR_COMMAND,
  buildGnupgHomeEnvPrefix,
} from './build-shell-commands.ts';

/** Suggests commands for a kept rehearsal. `backup` is the folder of north's backup. */
export function suggestWalletCommands(
  directory: string,
  people: readonly SimulatedCustodian[],
  backup: string,
): SuggestedCommands[] {
  const [first, second] = MPC_NODE_TO_DESTROY_AND_RESTORE.custodians;
  const keyring = (name: string): string => buildGnupgHomeEnvPrefix(directory, getSimulatedCustodian(people, name));
  const piece = (name: string): string => `${backup}/pieces/${slugifyCustodianName(name)}.pgp`;
  // gpg reads one key ring, so the first custodian decrypts into a pipe.
  const trial =
    `${keyring(first)} gpg --quiet --decrypt ${piece(first)} | ${keyring(second)} ` +
    `${buildMpcNodeShellCommand('shares restore', MPC_NODE_TO_DESTROY_AND_RESTORE)} --trial --backup ${backup} --share-fd 0 --share-file ${piece(second)}`;
  return [
    {
      title: "Show the wallet's key share versions, and which failures it can survive",
      commands: [`quorate shares status ${REHEARSAL_WALLET_NAME}`],
    },
    {
      title: "Verify an MPC node's share and its backup",
      commands: [buildMpcNodeShellCommand('shares verify', MPC_NODE_TO_DESTROY_AND_RESTORE)],
    },
    {
      title: 'Sign a message',
      commands: runAtOnce(REHEARSAL_MPC_NODES.map((node) => buildSignCommand(node, 'c0ffee', 'next-sign'))),
    },
    { title: 'Test a restore from the backup, without storing the share', commands: [trial] },
    {
      title: 'Refresh the MPC key shares, as you should after every restore',
      commands: runAtOnce([
        ...REHEARSAL_MPC_NODES.map((node) => buildKeyShareRefreshCommand(node, 'next-refresh')),
        KEY_SHARE_REFRESH_COORDINATOR_COMMAND,
      ]),
    },
  ];
}

function runAtOnce(commands: readonly string[]): string[] {
  return commands.map((command, index) => (index < commands.length - 1 ? `${command} &` : `${command} && wait`));
}
