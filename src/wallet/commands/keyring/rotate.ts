import { defineCommand } from '../../../cli/command.ts';
import { nodeCommandOptions } from '../../cli/load-mpc-node-config-and-keys.ts';
import { stageGeneratedKey } from '../../keyring/change.ts';
import { completeKeyringChange, keyringArgument, openKeyring } from './open-keyring.ts';

/** `quorate keyring rotate KEYRING`: adds a new data key, and keeps the earlier ones. */
export const command = defineCommand({
  arguments: [keyringArgument],
  options: nodeCommandOptions,
  examples: [
    {
      command: 'quorate keyring rotate customers --node north',
      text: 'on one node: add a key for new records; the old keys still open theirs',
    },
  ],
  async run(context, values, [name = '']) {
    const keyring = await openKeyring(context, name, values);
    const version = await stageGeneratedKey(keyring.wallet, keyring.node, { isFirst: false });
    const summary = `Version ${version} is stored and backed up. Restart the program, have it reseal its records, and then run quorate keyring destroy for the old version. Take a new snapshot of the cluster, and drill the new backup.`;
    return completeKeyringChange(context, keyring, { summary, fields: { version } });
  },
});
