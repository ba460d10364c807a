import { isChecked } from './commitment.ts';
import type { Header } from './envelope.ts';
import { ABANDONED, describeSet, type EpochView, isHopeless, type Wallet, type WalletView } from './epochs.ts';
import { conflict, lastSigned, publish, readNodeView, rememberCommitted, stateOf } from './node-state.ts';
import { destroyEpoch, findLoss, heldEpochs, publishAcknowledged, reportReadable } from './own-share.ts';
import type { Node, NodeState } from './ports.ts';
import { statementText } from './statement.ts';

/**
 * Abandons an epoch for all nodes, and destroys this node's share of it. For a committed epoch whose share this node has
 * lost, it abandons only that share: the other nodes stop waiting, and this node can take part in the next epoch.
 * @throws QuorateError `epoch-conflict` when this node has signed the commit record and can read its share, or when fewer
 * than a threshold of other nodes have acknowledged theirs; `epoch-stale`; `node-busy`.
 */
export function abandon(wallet: Wallet, node: Node, epoch: number): Promise<'epoch' | 'share'> {
  return node.state.exclusively(async () => {
    const { view } = await readNodeView(wallet, node);
    const current = view.epochs.get(view.committed);
    const isAwaited = current?.epoch === epoch && !current.acknowledged.has(node.name);
    if (!isAwaited || (await findLoss(wallet, node, current)) === undefined) {
      await abandonEpoch(wallet, node, view, epoch);
      return 'epoch';
    }
    if (current.acknowledged.size < wallet.threshold) {
      const needed = `${wallet.threshold} nodes have acknowledged theirs`;
      throw conflict(wallet, epoch, `this node can only abandon its lost share once ${needed}`);
    }
    await rememberCommitted(wallet, node, current);
    await reportReadable(wallet, node, current, false);
    await publishAcknowledged(wallet, node, current);
    return 'share';
  });
}

/**
 * Without this node's signature the epoch's commit record can never exist. The decision is on disk and published before
 * the share is destroyed; if the process is killed in between, `discardDeadEpochs` finishes the work.
 * @throws QuorateError `epoch-conflict` when this node has signed the commit record, or that of an earlier open epoch.
 */
export async function abandonEpoch(wallet: Wallet, node: Node, view: WalletView, epoch: number): Promise<void> {
  const state = await stateOf(node);
  const signed = lastSigned(state);
  if (epoch <= state.committed || epoch === signed || view.epochs.get(epoch)?.votes.has(node.name) === true) {
    throw conflict(wallet, epoch, "this node has already signed the epoch's commit record, which cannot be undone");
  }
  if (signed > epoch) throw conflict(wallet, epoch, 'a later epoch is in progress');
  const open = findOpenVote(node.name, state, view);
  if (open !== undefined) throw conflict(wallet, epoch, `epoch ${open}, which this node has signed, is in progress`);
  // The decision for a later epoch already keeps the node from signing this one.
  if ((state.decided?.epoch ?? 0) <= epoch) {
    await node.state.write({ ...state, decided: { epoch, decision: 'abandoned' }, ...(signed > 0 && { signed }) });
  }
  await publish(node, 'abandoned', statementText(ABANDONED, { wallet: wallet.name, epoch }));
  await destroyEpoch(node, epoch);
}

/** Whether a node at epoch `committed` signs no commit record of an epoch, or has signed one that cannot be completed. */
export function isOver(one: EpochView, node: string, committed: number): boolean {
  return isHopeless(one) || (one.staged.get(node)?.header.previous ?? committed) !== committed;
}

/**
 * Destroys this node's shares of epochs that were never committed and never will be, and abandons those that cannot be
 * completed. An epoch that this node has signed stays until the wallet is past it, because the node that abandoned it
 * might have signed it as well. Committed epochs are only destroyed by `retire`.
 * @returns the epoch that it abandoned now; the next call takes the next one.
 */
export async function discardDeadEpochs(
  wallet: Wallet,
  node: Node,
  state: NodeState,
  view: WalletView,
): Promise<number | undefined> {
  const current = view.epochs.get(view.committed);
  const previous = current?.previous ?? 0;
  const signed = lastSigned(state);
  const open = findOpenVote(node.name, state, view);
  for (const epoch of await heldEpochs(node)) {
    if (epoch === view.committed || epoch <= previous) continue;
    const known = view.epochs.get(epoch);
    if (epoch < view.committed) {
      await destroyEpoch(node, epoch);
      continue;
    }
    if (known?.votes.has(node.name) === true || epoch === signed) continue;
    if (known?.abandoned.has(node.name) === true) {
      await destroyEpoch(node, epoch);
      continue;
    }
    const isDead =
      epoch <= (state.decided?.epoch ?? 0) ||
      (known !== undefined && (isOver(known, node.name, view.committed) || isMoved(known, node.name, view)));
    if (!isDead || signed > epoch || open !== undefined) continue;
    await abandonEpoch(wallet, node, view, epoch);
    return epoch;
  }
  return undefined;
}

/** Whether the node has staged the share of this run again, under a later number. */
function isMoved({ epoch, staged }: EpochView, node: string, { epochs }: WalletView): boolean {
  const header = staged.get(node)?.header;
  if (header === undefined || !namesRun(header)) return false;
  return [...epochs.values()].some((later) => {
    const again = later.staged.get(node)?.header;
    return (
      later.epoch > epoch && again !== undefined && !isHopeless(later) && describeSet(again) === describeSet(header)
    );
  });
}

/** Whether a header tells its run from all others. Without that, the shares of two runs look the same. */
export function namesRun({ run, from, scheme }: Header): boolean {
  return (run ?? from) !== undefined || isChecked(scheme);
}

/** The epoch whose commit record this node has signed, if that can still be completed. */
export function findOpenVote(node: string, { committed, decided }: NodeState, view: WalletView): number | undefined {
  if (decided === undefined || decided.decision === 'abandoned' || decided.epoch <= committed) return undefined;
  const known = view.epochs.get(decided.epoch);
  return known !== undefined && isOver(known, node, committed) ? undefined : decided.epoch;
}
