import { QuorateError } from '../../../core/errors.ts';
import { isWalletName } from '../../shares/sign-and-parse-status-statement.ts';
import { defineCommand } from '../../../cli/command.ts';
import { hsmTokenOptions } from '../../../hsm/cli/open-session.ts';
import { hsmPinOptions } from '../../../hsm/cli/pin-options.ts';
import { enrollNode } from '../../cli/enroll-node.ts';
import { resolveMpcNodeHomeFolder, nodeOptions } from '../../cli/load-wallet.ts';

/** `quorate shares enroll WALLET`: creates the node's signing key, in a file or an HSM, and prints the key to pin. */
export const command = defineCommand({
  arguments: [{ name: 'WALLET', description: 'the wallet that this MPC node will join' }],
  options: { home: nodeOptions.home, ...hsmTokenOptions, ...hsmPinOptions },
  examples: [
    {
      command: 'quorate shares enroll treasury',
      text: 'on the node: create its signing key; print the public key for quorate.yaml',
    },
    {
      command: 'quorate shares enroll treasury --module ./hsm.so --token node --pin-file pin',
      text: "create the node's keys in its HSM, which they never leave",
    },
  ],
  async run(context, values, [wallet = '']) {
    if (!isWalletName(wallet)) {
      throw new QuorateError('usage', 'a wallet name may contain only lowercase letters, digits and dashes');
    }
    const home = resolveMpcNodeHomeFolder(context, values.home);
    const { key, made, where } = await enrollNode(context, home, [wallet], values);
    context.output.result({ wallet, home, signingKey: key, made }, () => [
      made ? `created a signing key in ${where}` : `${where} already has a signing key`,
      'If this key replaces a lost one, run quorate shares replace-key. For a new',
      "wallet, add this line to the node's entry in quorate.yaml, on every machine:",
      `signing-key: ${key}`,
    ]);
    return undefined;
  },
});
