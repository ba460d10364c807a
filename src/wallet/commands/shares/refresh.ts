import { isDeepStrictEqual } from 'node:util';
import { defineCommand } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import { EXIT, type ExitStatus, QuorateError } from '../../../core/errors.ts';
import { abandonRefreshOrLostShare } from '../../shares/abandon-refresh.ts';
import { isVerifiableScheme } from '../../shares/feldman-commitment.ts';
import {
  hasRefreshFailed,
  type PublishedShareStatusStatement,
  computeWalletState,
  type Wallet,
} from '../../shares/share-version-state.ts';
import { mergeShareStatusStatements } from '../../shares/merge-share-status-statements.ts';
import { republishShareCommitRecord } from '../../shares/node-state.ts';
import { syncShareStatusStatements } from '../../shares/sync-share-status-statements.ts';
import { computeWalletStatus } from '../../shares/status.ts';
import {
  parseWaitDeadline,
  INITIAL_POLL_INTERVAL_MS,
  runShareRefreshUntilDone,
  nextPollInterval,
  sleepUnlessCancelled,
  reportRefreshProgress,
} from './refresh-loop.ts';
import { nodeCommandOptions, loadMpcNodeAndLogIn, walletArgument } from '../../cli/load-mpc-node-config-and-keys.ts';
import { reportKeyringStatus, reportWalletStatus } from './status-report.ts';
import { getExitStatusForKvStoreErrors, connectToNodeKvStores } from '../../cli/operator-vault-sessions.ts';
import { verifyCommitmentWithExternalProgram } from '../../cli/external-share-verifier.ts';
import {
  assertNotKeyring,
  type ConfiguredWallet,
  loadConfiguredWallet,
  selectOwnWallet,
} from '../../cli/load-wallet.ts';
import { loadWalletFromOptionsOrConfig } from './wallet-options-without-config-file.ts';

/**
 * `quorate shares refresh WALLET`: moves the nodes to the next epoch. Run by operators and, with --node, on each node.
 */
export const command = defineCommand({
  arguments: [walletArgument],
  options: {
    ...nodeCommandOptions,
    wait: { value: 'SECONDS', description: 'maximum time to wait for all nodes to start using the new key shares' },
    next: {
      description:
        'do not exit if no share refresh has started yet, but wait for the next one; requires --wait, and is for operators',
    },
    abandon: {
      value: 'EPOCH',
      description:
        'with --node: cancel the refresh to this epoch (version of the key shares), unless this node has approved the new shares. ' +
        'Second use: if all nodes have approved the new shares but this node has lost its own, let the other nodes continue without that share',
    },
    republish: {
      description:
        "with --node: restore the nodes' signed approval of the current key shares from this node's disk, if every KV store has lost it",
    },
  },
  examples: [
    {
      command: 'quorate shares refresh treasury --node north',
      text: 'on an MPC node: approve, back up and confirm new shares; destroy old ones',
    },
    {
      command: 'quorate shares refresh treasury --next --wait 600',
      text: "as an operator: copy the nodes' progress reports between their KV stores",
    },
  ],
  async run(context, values, [name = '']) {
    const deadline = parseWaitDeadline(values.wait);
    if ((values.abandon ?? values.republish) !== undefined && values.node === undefined) {
      throw new QuorateError('usage', '--abandon and --republish must be run on an MPC node, with --node');
    }
    if (values.next === true && (values.node !== undefined || values.wait === undefined)) {
      throw new QuorateError('usage', '--next requires --wait, and cannot be combined with --node');
    }
    if (values.node === undefined) {
      const configured = await loadConfiguredWallet(context, name, values);
      if (configured.wallet.kind !== 'keyring')
        return copyStatements(context, configured, deadline, values.next === true);
      if (values.next === true) assertNotKeyring(configured, 'refreshed by an operator');
      // The nodes of a keyring exchange no statements.
      return reportKeyringStatus(context, configured);
    }
    const loadedWallet = selectOwnWallet(context, await loadWalletFromOptionsOrConfig(context, name, values), values);
    const node = await loadMpcNodeAndLogIn(context, loadedWallet, values);
    const done: string[] = [];
    if (values.republish === true) {
      context.output.say(
        `republished the nodes' signed approval of key share epoch ${await republishShareCommitRecord(loadedWallet.wallet, node)}`,
      );
    }
    if (values.abandon !== undefined) {
      const epoch = parseIntegerOption(values.abandon, '--abandon');
      const abandoned = await abandonRefreshOrLostShare(loadedWallet.wallet, node, epoch);
      done.push(`abandoned ${abandoned === 'share' ? 'its share of ' : ''}epoch ${epoch}`);
    }
    return reportRefreshProgress(
      context,
      loadedWallet,
      node,
      await runShareRefreshUntilDone(context, loadedWallet, node, deadline, { done }),
    );
  },
});

async function copyStatements(
  context: CommandContext,
  loadedWallet: ConfiguredWallet,
  deadline: number,
  waitForNextEpoch: boolean,
): Promise<ExitStatus> {
  const { wallet } = loadedWallet;
  const { reached, shared } = await connectToNodeKvStores(context, loadedWallet);
  const check = verifyStagedEpochs(context, wallet);
  let previousStatements: readonly PublishedShareStatusStatement[] | undefined;
  // An unread KV store may hold the latest commit record, so each store's first successful read counts towards the
  // starting epoch. Until a store has been read, its error prevents a successful exit.
  let firstReads = new Map<string, readonly PublishedShareStatusStatement[]>();
  let startEpoch = 0;
  for (let intervalMs = INITIAL_POLL_INTERVAL_MS; ; intervalMs = nextPollInterval(intervalMs)) {
    const collected = await syncShareStatusStatements(wallet, reached, check);
    const status = computeWalletStatus(wallet, computeWalletState(wallet, collected.statements));
    if ([...collected.lists.keys()].some((node) => !firstReads.has(node))) {
      firstReads = new Map([...collected.lists, ...firstReads]);
      startEpoch = computeWalletState(wallet, mergeShareStatusStatements(wallet, ...firstReads.values())).committed;
    }
    const targetEpoch = startEpoch + (waitForNextEpoch ? 1 : 0);
    const isDone = status.settled && status.committed >= targetEpoch;
    if (isDone || Date.now() >= deadline) {
      const copied = { ...collected, lacks: new Map([...collected.lacks].map(([node]) => [node, 0])) };
      await reportWalletStatus(context, loadedWallet, copied, shared, { carried: collected.carried });
      if (status.committed < targetEpoch)
        context.output.warn('the MPC nodes did not all approve new key shares before --wait expired');
      if (collected.storeErrors.size > 0) return getExitStatusForKvStoreErrors([...collected.storeErrors.values()]);
      return isDone ? EXIT.done : EXIT.sealed;
    }
    if (previousStatements === undefined) context.output.say('waiting for the MPC nodes');
    if (!isDeepStrictEqual(previousStatements, collected.statements)) intervalMs = INITIAL_POLL_INTERVAL_MS;
    previousStatements = collected.statements;
    await sleepUnlessCancelled(intervalMs, context.signal);
  }
}

/**
 * Returns a check that runs the verifier on fully staged epochs. A verifier of public data might be installed on the
 * operator's machine only. If it rejects an epoch, the check throws and no statements are copied, so the epoch cannot
 * be committed.
 */
function verifyStagedEpochs(
  context: CommandContext,
  wallet: Wallet,
): (statements: readonly PublishedShareStatusStatement[]) => Promise<void> {
  const { verifier } = wallet;
  const verifiedEpochs = new Set<number>();
  return async (statements) => {
    if (verifier === undefined || verifier.readsShare) return;
    const { epochs, committed } = computeWalletState(wallet, statements);
    for (const epochState of epochs.values()) {
      const headers = [...epochState.staged.values()].map(({ header }) => header);
      const isComplete =
        epochState.epoch > committed && headers.length === epochState.members.length && !hasRefreshFailed(epochState);
      if (
        !isComplete ||
        verifiedEpochs.has(epochState.epoch) ||
        headers.some(({ scheme }) => isVerifiableScheme(scheme))
      )
        continue;
      await verifyCommitmentWithExternalProgram(context, verifier.program, headers);
      verifiedEpochs.add(epochState.epoch);
    }
  };
}
