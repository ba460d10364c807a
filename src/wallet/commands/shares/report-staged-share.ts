import * as v from 'valibot';
import type { CommandContext } from '../../../cli/command-context.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import { EXIT, type ExitStatus, QuorateError } from '../../../core/errors.ts';
import type { MpcNode } from '../../shares/mpc-node-types.ts';
import { epochSchema } from '../../shares/sign-and-parse-status-statement.ts';
import { parseWaitDeadline, runShareRefreshUntilDone, reportRefreshProgress } from './refresh-loop.ts';
import { warnIfNoRedundancy } from './status-report.ts';
import type { WalletWithConfig } from '../../cli/load-wallet.ts';

/** The `--epoch` option of the commands that stage a share. */

export const shareEpochOption = {
  epoch: {
    value: 'N',
    description:
      'version number (epoch) of the new key share. Without --epoch, this node uses the next number, and abandons its earlier refresh attempts that it has not approved',
  },
} as const;

export function parseShareEpoch(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const epoch = parseIntegerOption(text, '--epoch');
  if (v.is(epochSchema, epoch)) return epoch;
  throw new QuorateError('usage', '--epoch must be below 2^32');
}

/** Prints that an epoch is staged. With `wait`, also runs the node's refresh steps until they finish. */
export async function reportStagedShare(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  node: MpcNode,
  { epoch, wait, note }: { readonly epoch: number; readonly wait: string | undefined; readonly note: string },
): Promise<ExitStatus> {
  const result = { wallet: loadedWallet.wallet.name, node: node.name, epoch, staged: true };
  const line = `staged epoch ${epoch} of ${loadedWallet.wallet.name}: ${note}`;
  if (wait === undefined) {
    context.output.result(result, () => [line]);
    warnIfNoRedundancy(context, loadedWallet);
    return EXIT.done;
  }
  context.output.say(line);
  const progress = await runShareRefreshUntilDone(context, loadedWallet, node, parseWaitDeadline(wait), {
    staged: epoch,
  });
  return reportRefreshProgress(context, loadedWallet, node, progress, result);
}
