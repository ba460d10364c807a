import { pieceName } from '../../config/wallet-backup.ts';
import { type MadeUpCustodian, personNamed } from '../custodians.ts';
import type { NextCommands } from '../scenario/scenario.ts';
import { NODES, NORTH, WALLET } from './cast.ts';
import { buildNodeCommand, buildRefreshCommand, buildSignCommand, RELAY_COMMAND, selectKeyring } from './commands.ts';

/** Suggests commands for a kept rehearsal. `backup` is the folder of north's backup. */
export function suggestCommands(directory: string, people: readonly MadeUpCustodian[], backup: string): NextCommands[] {
  const [first, second] = NORTH.custodians;
  const keyring = (name: string): string => selectKeyring(directory, personNamed(people, name));
  const piece = (name: string): string => `${backup}/pieces/${pieceName(name)}.pgp`;
  // gpg reads one key ring, so the first custodian decrypts into a pipe.
  const trial =
    `${keyring(first)} gpg --quiet --decrypt ${piece(first)} | ${keyring(second)} ` +
    `${buildNodeCommand('shares restore', NORTH)} --trial --backup ${backup} --share-fd 0 --share-file ${piece(second)}`;
  return [
    {
      title: "Show the wallet's epochs, and which failures it can survive",
      commands: [`quorate shares status ${WALLET}`],
    },
    { title: "Verify a node's share and its backup", commands: [buildNodeCommand('shares verify', NORTH)] },
    {
      title: 'Sign a message',
      commands: runAtOnce(NODES.map((node) => buildSignCommand(node, 'c0ffee', 'next-sign'))),
    },
    { title: 'Try a restore, which stores nothing', commands: [trial] },
    {
      title: 'Refresh the shares, as you should after every restore',
      commands: runAtOnce([...NODES.map((node) => buildRefreshCommand(node, 'next-refresh')), RELAY_COMMAND]),
    },
  ];
}

function runAtOnce(commands: readonly string[]): string[] {
  return commands.map((command, index) => (index < commands.length - 1 ? `${command} &` : `${command} && wait`));
}
