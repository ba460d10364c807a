import { defineCommand } from '../../../cli/command.ts';
import { wholeNumber } from '../../../cli/whole-number.ts';
import { QuorateError } from '../../../core/errors.ts';
import { stageKept } from '../../shares/stage.ts';
import { deadlineOf, waitOption } from './node-steps.ts';
import { onNodeOptions, openNode, walletArgument } from './open-node.ts';
import { epochOption, parseEpoch, reportStaged } from './staged.ts';
import { nodeWallet } from './given-wallet.ts';

/** `quorate shares revert WALLET`: stages a share that this node has kept as the next epoch. */
export const command = defineCommand({
  arguments: [walletArgument],
  options: {
    ...onNodeOptions,
    to: { value: 'EPOCH', description: 'earlier epoch whose shares all nodes revert to' },
    ...epochOption,
    ...waitOption,
  },
  examples: [
    {
      command: 'quorate shares revert treasury --node north --to 1 --wait 600',
      text: 'on every node: revert to epoch 1, while an operator runs quorate shares refresh --next --wait',
    },
  ],
  async run(context, values, [name = '']) {
    if (values.to === undefined) {
      throw new QuorateError('usage', '--to is missing', {
        hint: 'Run quorate shares status to see which epochs are still kept.',
      });
    }
    const [to, next] = [wholeNumber(values.to, '--to'), parseEpoch(values.epoch)];
    deadlineOf(values.wait);
    const known = await nodeWallet(context, name, values);
    const node = await openNode(context, known, values);
    const { epoch } = await stageKept(known.wallet, node, to, next);
    return reportStaged(context, known, node, {
      epoch,
      wait: values.wait,
      note: `reverts to the share of epoch ${to}`,
    });
  },
});
