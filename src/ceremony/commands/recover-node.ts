import { defineCommand } from '../../cli/command.ts';
import { nodeOptions, resolveNodeName } from '../../wallet/cli/load-wallet.ts';
import { ceremonyOptions, runCeremonyCommand } from './ceremony-command.ts';

/** `quorate node recover`: the `recover-node` ceremony without a script. */
export const command = defineCommand({
  options: { ...nodeOptions, as: ceremonyOptions.as },
  examples: [{ command: 'quorate node recover --node north', text: 'on the machine that replaces north' }],
  async run(context, values) {
    const node = resolveNodeName(context, values.node);
    return runCeremonyCommand(context, 'recover-node', values, { flags: () => ({ node }) });
  },
});
