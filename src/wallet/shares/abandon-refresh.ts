import { isVerifiableScheme } from './feldman-commitment.ts';
import type { ShareHeader } from './envelope.ts';
import {
  EPOCH_ABANDONED_STATEMENT_FORMAT,
  serialiseCommonShareFields,
  type ShareEpochState,
  isRefreshAbandonedOrContradicted,
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import {
  shareRefreshConflictError,
  getLastSignedEpoch,
  signAndPublishEpochStatement,
  readNodeWalletState,
  saveCommittedEpoch,
  requireNodeState,
} from './node-state.ts';
import {
  destroyShareVersion,
  findShareLossError,
  listStoredShareVersions,
  publishShareAcknowledgement,
  reportShareLostOrRestored,
} from './stored-share.ts';
import type { MpcNode, MpcNodeLocalState } from './mpc-node-types.ts';
import { serialiseNodeStatement } from './signed-node-statement.ts';

/**
 * Abandons an epoch for all nodes, and destroys this node's share of it. For a committed epoch whose share this node has
 * lost, it abandons only that share: the other nodes stop waiting, and this node can take part in the next epoch.
 * @throws QuorateError `epoch-conflict` when this node has signed the commit record and can read its share, or when fewer
 * than a threshold of other nodes have acknowledged theirs; `epoch-stale`; `node-busy`.
 */
export function abandonRefreshOrLostShare(wallet: Wallet, node: MpcNode, epoch: number): Promise<'epoch' | 'share'> {
  return node.state.exclusively(async () => {
    const { view } = await readNodeWalletState(wallet, node);
    const current = view.epochs.get(view.committed);
    const isAwaited = current?.epoch === epoch && !current.acknowledged.has(node.name);
    if (!isAwaited || (await findShareLossError(wallet, node, current)) === undefined) {
      await abandonShareRefresh(wallet, node, view, epoch);
      return 'epoch';
    }
    if (current.acknowledged.size < wallet.threshold) {
      const needed = `${wallet.threshold} nodes have acknowledged their shares`;
      throw shareRefreshConflictError(
        wallet,
        epoch,
        `this MPC node can only abandon its lost key share once ${needed}`,
      );
    }
    await saveCommittedEpoch(wallet, node, current);
    await reportShareLostOrRestored(wallet, node, current, false);
    await publishShareAcknowledgement(wallet, node, current);
    return 'share';
  });
}

/**
 * Without this node's signature the epoch's commit record can never exist. The decision is on disk and published before
 * the share is destroyed; if the process is killed in between, `discardFailedShareRefreshes` finishes the work.
 * @throws QuorateError `epoch-conflict` when this node has signed the commit record, or that of an earlier open epoch.
 */
export async function abandonShareRefresh(
  wallet: Wallet,
  node: MpcNode,
  view: WalletState,
  epoch: number,
): Promise<void> {
  const state = await requireNodeState(node);
  const signed = getLastSignedEpoch(state);
  if (epoch <= state.committed || epoch === signed || view.epochs.get(epoch)?.votes.has(node.name) === true) {
    throw shareRefreshConflictError(
      wallet,
      epoch,
      'this node has already signed its approval (commit record) of this share refresh, which cannot be undone',
    );
  }
  if (signed > epoch) throw shareRefreshConflictError(wallet, epoch, 'a share refresh to a later epoch is in progress');
  const open = findApprovedUnfinishedRefresh(node.name, state, view);
  if (open !== undefined)
    throw shareRefreshConflictError(
      wallet,
      epoch,
      `this node has approved the share refresh to epoch ${open}, which is unfinished`,
    );
  // The decision for a later epoch already keeps the node from signing this one.
  if ((state.decided?.epoch ?? 0) <= epoch) {
    await node.state.write({ ...state, decided: { epoch, decision: 'abandoned' }, ...(signed > 0 && { signed }) });
  }
  await signAndPublishEpochStatement(
    node,
    'abandoned',
    serialiseNodeStatement(EPOCH_ABANDONED_STATEMENT_FORMAT, { wallet: wallet.name, epoch }),
  );
  await destroyShareVersion(node, epoch);
}

/** Whether a node at epoch `committed` signs no commit record of an epoch, or has signed one that cannot be completed. */
export function isRefreshBlockedForNode(one: ShareEpochState, node: string, committed: number): boolean {
  return isRefreshAbandonedOrContradicted(one) || (one.staged.get(node)?.header.previous ?? committed) !== committed;
}

/**
 * Destroys this node's shares of epochs that were never committed and never will be, and abandons those that cannot be
 * completed. An epoch that this node has signed stays until the wallet is past it, because the node that abandoned it
 * might have signed it as well. Committed epochs are only destroyed by `retire`.
 * @returns the epoch that it abandoned now; the next call takes the next one.
 */
export async function discardFailedShareRefreshes(
  wallet: Wallet,
  node: MpcNode,
  state: MpcNodeLocalState,
  view: WalletState,
): Promise<number | undefined> {
  const current = view.epochs.get(view.committed);
  const previous = current?.previous ?? 0;
  const signed = getLastSignedEpoch(state);
  const open = findApprovedUnfinishedRefresh(node.name, state, view);
  for (const epoch of await listStoredShareVersions(node)) {
    if (epoch === view.committed || epoch <= previous) continue;
    const known = view.epochs.get(epoch);
    if (epoch < view.committed) {
      await destroyShareVersion(node, epoch);
      continue;
    }
    if (known?.votes.has(node.name) === true || epoch === signed) continue;
    if (known?.abandoned.has(node.name) === true) {
      await destroyShareVersion(node, epoch);
      continue;
    }
    const isDead =
      epoch <= (state.decided?.epoch ?? 0) ||
      (known !== undefined &&
        (isRefreshBlockedForNode(known, node.name, view.committed) || isRestagedLater(known, node.name, view)));
    if (!isDead || signed > epoch || open !== undefined) continue;
    await abandonShareRefresh(wallet, node, view, epoch);
    return epoch;
  }
  return undefined;
}

/** Whether the node has staged the share of this run again, under a later number. */
function isRestagedLater({ epoch, staged }: ShareEpochState, node: string, { epochs }: WalletState): boolean {
  const header = staged.get(node)?.header;
  if (header === undefined || !identifiesMpcProtocolRun(header)) return false;
  return [...epochs.values()].some((later) => {
    const again = later.staged.get(node)?.header;
    return (
      later.epoch > epoch &&
      again !== undefined &&
      !isRefreshAbandonedOrContradicted(later) &&
      serialiseCommonShareFields(again) === serialiseCommonShareFields(header)
    );
  });
}

/** Whether a header tells its run from all others. Without that, the shares of two runs look the same. */
export function identifiesMpcProtocolRun({ run, from, scheme }: ShareHeader): boolean {
  return (run ?? from) !== undefined || isVerifiableScheme(scheme);
}

/** The epoch whose commit record this node has signed, if that can still be completed. */
export function findApprovedUnfinishedRefresh(
  node: string,
  { committed, decided }: MpcNodeLocalState,
  view: WalletState,
): number | undefined {
  if (decided === undefined || decided.decision === 'abandoned' || decided.epoch <= committed) return undefined;
  const known = view.epochs.get(decided.epoch);
  return known !== undefined && isRefreshBlockedForNode(known, node, committed) ? undefined : decided.epoch;
}
