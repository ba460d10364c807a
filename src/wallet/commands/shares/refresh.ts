import { isDeepStrictEqual } from 'node:util';
import { defineCommand } from '../../../cli/command.ts';
import type { Context } from '../../../cli/context.ts';
import { wholeNumber } from '../../../cli/whole-number.ts';
import { EXIT, type Exit, QuorateError } from '../../../core/errors.ts';
import { abandon } from '../../shares/abandon.ts';
import { isChecked } from '../../shares/commitment.ts';
import { isHopeless, type Published, viewOf, type Wallet } from '../../shares/epochs.ts';
import { republishRecord } from '../../shares/node-state.ts';
import { relay } from '../../shares/relay.ts';
import { statusOf } from '../../shares/status.ts';
import { deadlineOf, FIRST_PAUSE_MS, followWallet, longer, pauseFor, reportProgress } from './node-steps.ts';
import { onNodeOptions, openNode, walletArgument } from './open-node.ts';
import { reportStatus } from './status-report.ts';
import { exitFor, openStores } from './stores.ts';
import { runPublicVerifier } from './verifier.ts';
import { type DescribedWallet, knownWallet } from './wallet.ts';
import { nodeWallet } from './given-wallet.ts';

/** `quorate shares refresh WALLET`: brings the nodes to the next epoch; run by operators and, with --node, on each node. */
export const command = defineCommand({
  arguments: [walletArgument],
  options: {
    ...onNodeOptions,
    wait: { value: 'SECONDS', description: 'maximum time to wait for all nodes to switch to the new epoch' },
    next: { description: 'for an operator, with --wait: wait for a new epoch, even if no node has staged it yet' },
    abandon: {
      value: 'EPOCH',
      description:
        'with --node: abandon this epoch for all nodes, unless this node has signed it; for a committed epoch, abandon this ' +
        "node's lost share",
    },
    republish: { description: "with --node: publish this node's copy of the commit record, if no store has it" },
  },
  examples: [
    {
      command: 'quorate shares refresh treasury --node north',
      text: 'on a node: run its next refresh steps (sign, back up, confirm, retire)',
    },
    {
      command: 'quorate shares refresh treasury --next --wait 600',
      text: "as an operator: copy the nodes' signed statements between their stores",
    },
  ],
  async run(context, values, [name = '']) {
    const until = deadlineOf(values.wait);
    if ((values.abandon ?? values.republish) !== undefined && values.node === undefined) {
      throw new QuorateError('usage', '--abandon and --republish must be run on a node, with --node');
    }
    if (values.next === true && (values.node !== undefined || values.wait === undefined)) {
      throw new QuorateError('usage', '--next requires --wait, and cannot be combined with --node');
    }
    if (values.node === undefined) {
      return copyStatements(context, await knownWallet(context, name, values), until, values.next === true);
    }
    const known = await nodeWallet(context, name, values);
    const node = await openNode(context, known, values);
    const done: string[] = [];
    if (values.republish === true) {
      context.output.say(`republished the commit record of epoch ${await republishRecord(known.wallet, node)}`);
    }
    if (values.abandon !== undefined) {
      const epoch = wholeNumber(values.abandon, '--abandon');
      const what = await abandon(known.wallet, node, epoch);
      done.push(`abandoned ${what === 'share' ? 'its share of ' : ''}epoch ${epoch}`);
    }
    return reportProgress(context, known, node, await followWallet(context, known, node, until, { done }));
  },
});

async function copyStatements(context: Context, known: DescribedWallet, until: number, next: boolean): Promise<Exit> {
  const { wallet } = known;
  const { reached, shared } = await openStores(context, known);
  const check = verifyStagedEpochs(context, wallet);
  let before: readonly Published[] | undefined;
  let wanted: number | undefined;
  for (let pause = FIRST_PAUSE_MS; ; pause = longer(pause)) {
    const gathered = await relay(wallet, reached, check);
    const status = statusOf(wallet, viewOf(wallet, gathered.statements));
    wanted ??= status.committed + (next ? 1 : 0);
    const isDone = status.settled && status.committed >= wanted;
    if (isDone || Date.now() >= until) {
      const copied = { ...gathered, lacks: new Map([...gathered.lacks].map(([node]) => [node, 0])) };
      reportStatus(context, known, copied, shared, { carried: gathered.carried });
      if (status.committed < wanted) context.output.warn(`no new epoch was committed before --wait expired`);
      if (gathered.faults.size > 0) return exitFor([...gathered.faults.values()]);
      return isDone ? EXIT.done : EXIT.sealed;
    }
    if (before === undefined) context.output.say('waiting for the nodes');
    if (!isDeepStrictEqual(before, gathered.statements)) pause = FIRST_PAUSE_MS;
    before = gathered.statements;
    await pauseFor(pause, context.signal);
  }
}

/**
 * A verifier of public data may be installed on the operator's machine alone. While it refuses an epoch, the last staged
 * share is not copied, so the epoch cannot be committed.
 */
function verifyStagedEpochs(context: Context, wallet: Wallet): (statements: readonly Published[]) => Promise<void> {
  const { verifier } = wallet;
  const passed = new Set<number>();
  return async (statements) => {
    if (verifier === undefined || verifier.readsShare) return;
    const { epochs, committed } = viewOf(wallet, statements);
    for (const one of epochs.values()) {
      const headers = [...one.staged.values()].map(({ header }) => header);
      const isComplete = one.epoch > committed && headers.length === wallet.nodes.size && !isHopeless(one);
      if (!isComplete || passed.has(one.epoch) || headers.some(({ scheme }) => isChecked(scheme))) continue;
      await runPublicVerifier(context, verifier.program, headers);
      passed.add(one.epoch);
    }
  };
}
