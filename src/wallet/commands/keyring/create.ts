import { defineCommand } from '../../../cli/command.ts';
import { nodeCommandOptions } from '../../cli/load-mpc-node-config-and-keys.ts';
import { stageGeneratedKey } from '../../keyring/change.ts';
import { completeKeyringChange, keyringArgument, openKeyring } from './open-keyring.ts';

/** `quorate keyring create KEYRING`: generates this node's first data key, stores it and backs it up. */
export const command = defineCommand({
  arguments: [keyringArgument],
  options: nodeCommandOptions,
  examples: [
    {
      command: 'quorate keyring create customers --node north',
      text: 'on each node: generate, store and back up its first key',
    },
  ],
  async run(context, values, [name = '']) {
    const keyring = await openKeyring(context, name, values);
    const version = await stageGeneratedKey(keyring.wallet, keyring.node, { isFirst: true });
    const summary =
      version === undefined
        ? `${keyring.node.name} already has this keyring. To add a key, run quorate keyring rotate.`
        : "The keyring is stored and backed up. Start the program with quorate node boot. The program's database needs a backup of its own.";
    return completeKeyringChange(context, keyring, { summary, fields: { created: version !== undefined } });
  },
});
