import { defineCommand } from '../../../cli/command.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import { QuorateError } from '../../../core/errors.ts';
import { prepareShareRevert } from '../../shares/stage-new-share.ts';
import { parseWaitDeadline, waitForRefreshOption } from './refresh-loop.ts';
import { nodeCommandOptions, loadMpcNodeAndLogIn, walletArgument } from '../../cli/load-mpc-node-config-and-keys.ts';
import { shareEpochOption, parseShareEpoch, reportStagedShare } from './report-staged-share.ts';
import { loadWalletFromOptionsOrConfig } from './wallet-options-without-config-file.ts';
import { assertNotKeyring } from '../../cli/load-wallet.ts';

/** `quorate shares revert WALLET`: stages a share that this node has kept as the next epoch. */
export const command = defineCommand({
  arguments: [walletArgument],
  options: {
    ...nodeCommandOptions,
    to: { value: 'EPOCH', description: 'earlier key share version (epoch) that all nodes revert to' },
    ...shareEpochOption,
    ...waitForRefreshOption,
  },
  examples: [
    {
      command: 'quorate shares revert treasury --node north --to 1 --wait 600',
      text: 'on every MPC node: revert to the key shares of epoch 1',
    },
    {
      command: 'quorate shares refresh treasury --next --wait 600',
      text: 'an operator must run this meanwhile, to coordinate the nodes',
    },
  ],
  async run(context, values, [name = '']) {
    if (values.to === undefined) {
      throw new QuorateError('usage', '--to is missing', {
        hint: 'Run quorate shares status to see which key share versions (epochs) are still kept.',
      });
    }
    const [to, newEpoch] = [parseIntegerOption(values.to, '--to'), parseShareEpoch(values.epoch)];
    parseWaitDeadline(values.wait);
    const loadedWallet = await loadWalletFromOptionsOrConfig(context, name, values);
    assertNotKeyring(loadedWallet, 'reverted');
    const node = await loadMpcNodeAndLogIn(context, loadedWallet, values);
    const { epoch } = await prepareShareRevert(loadedWallet.wallet, node, to, newEpoch);
    return reportStagedShare(context, loadedWallet, node, {
      epoch,
      wait: values.wait,
      note: `reverts to the key share of epoch ${to}`,
    });
  },
});
