import type { SimulatedCustodian } from '../../local-cluster/simulated-custodians.ts';
import type { SuggestedCommands } from '../scenario/run-scenario.ts';
import {
  REHEARSAL_MPC_NODES,
  MPC_NODE_TO_DESTROY_AND_RESTORE,
  REHEARSAL_KEYRING_NAME,
  REHEARSAL_WALLET_NAME,
} from './constants.ts';
import {
  buildMpcNodeShellCommand,
  buildKeyShareRefreshCommand,
  buildSignCommand,
  KEY_SHARE_REFRESH_COORDINATOR_COMMAND,
  buildTrialRestoreCommand,
} from './build-shell-commands.ts';

/** Suggests commands for a kept rehearsal. `backup` is the folder of north's backup. */
export function suggestWalletCommands(
  directory: string,
  people: readonly SimulatedCustodian[],
  backup: string,
): SuggestedCommands[] {
  const trial = buildTrialRestoreCommand(directory, people, REHEARSAL_WALLET_NAME, backup);
  return [
    {
      title: "Show the wallet's key share versions, and which failures it can survive",
      commands: [`quorate shares status ${REHEARSAL_WALLET_NAME}`],
    },
    {
      title: "Show the versions of each node's keyring",
      commands: [`quorate shares status ${REHEARSAL_KEYRING_NAME}`],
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
