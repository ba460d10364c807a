import * as v from 'valibot';
import type { Context } from '../../../cli/context.ts';
import { wholeNumber } from '../../../cli/whole-number.ts';
import { EXIT, type Exit, QuorateError } from '../../../core/errors.ts';
import type { Node } from '../../shares/ports.ts';
import { epochSchema } from '../../shares/statement.ts';
import { deadlineOf, followWallet, reportProgress } from './node-steps.ts';
import { warnOfSingleLoss } from './status-report.ts';
import type { KnownWallet } from './wallet.ts';

/** The parts that the commands which stage an epoch have in common. */

export const epochOption = {
  epoch: {
    value: 'N',
    description: 'number of the new epoch (default: the next one; an unfinished attempt is abandoned)',
  },
} as const;

export function parseEpoch(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const epoch = wholeNumber(text, '--epoch');
  if (v.is(epochSchema, epoch)) return epoch;
  throw new QuorateError('usage', '--epoch must be below 2^32');
}

/** Prints that an epoch is staged. With `wait`, the node first follows it until it is settled. */
export async function reportStaged(
  context: Context,
  known: KnownWallet,
  node: Node,
  { epoch, wait, note }: { readonly epoch: number; readonly wait: string | undefined; readonly note: string },
): Promise<Exit> {
  const result = { wallet: known.wallet.name, node: node.name, epoch, staged: true };
  const line = `staged epoch ${epoch} of ${known.wallet.name}: ${note}`;
  if (wait === undefined) {
    context.output.result(result, () => [line]);
    warnOfSingleLoss(context, known);
    return EXIT.done;
  }
  context.output.say(line);
  const progress = await followWallet(context, known, node, deadlineOf(wait), { staged: epoch });
  return reportProgress(context, known, node, progress, result);
}
