import { QuorateError } from '../../core/errors.ts';
import { discardDeadEpochs, isOver } from './abandon.ts';
import { hasAutomaticEvidence, isGoingBack, lostNodes, missingBackups, unconfirmedNodes } from './confirmation.ts';
import { hashOf } from './envelope.ts';
import { allAcknowledged, COMMIT, commitOf, type EpochView, isLost, type Wallet, type WalletView } from './epochs.ts';
import { conflict, publish, readNodeView, rememberCommitted, stateOf } from './node-state.ts';
import { findLoss, publishAcknowledged, readOwnHeader, reportReadable } from './own-share.ts';
import type { Node, NodeState } from './ports.ts';
import { checkOwnShare, confirmUnattended, publishBackup, retire } from './retire.ts';
import { joinLaterEpoch } from './stage.ts';
import { readStatement, statementText } from './statement.ts';
import { assertWalletKey } from './wallet-key.ts';

/*
 * The steps of one node towards the next epoch. Two invariants hold through lost messages, kills and repetitions.
 *
 * Nodes that boot at any moment have an epoch in common, and none starts an epoch without a commit record:
 *   - a commit record exists only when every node has signed the same text, after it stored its share and read it back;
 *   - a node's decision for an epoch is on its disk before it is published, and never changes;
 *   - a node hands over the previous epoch too, until every node has acknowledged the commit record;
 *   - a node that has signed a later epoch does not go to an earlier one whose last signature comes late (`follows`).
 *
 * The last shares that can sign are never destroyed: see `retire`.
 */

export type Pending = 'staging' | 'signatures' | 'acknowledgements' | 'backups' | 'confirmations';

/** The step that a node took, or the statements of other nodes that it waits for. */
export type Advance =
  | {
      readonly did:
        | 'staged'
        | 'signed'
        | 'acknowledged'
        | 'backed up'
        | 'confirmed'
        | 'retired'
        | 'abandoned'
        | 'lost'
        | 'found';
      readonly epoch: number;
    }
  | { readonly did: 'nothing'; readonly waitsFor: Pending | undefined };

/**
 * Takes the node's next step, if there is one.
 * @throws QuorateError `epoch-stale`, `epoch-conflict`, `commitment-mismatch`, `share-undecryptable`, `node-busy`, and as
 * the store, the keys and the backup do.
 */
export function advance(wallet: Wallet, node: Node): Promise<Advance> {
  return node.state.exclusively(async () => {
    const { state, view } = await readNodeView(wallet, node);
    const current = view.epochs.get(view.committed);
    const followedNow = current && (await follow(wallet, node, state, current));
    if (followedNow !== undefined) return followedNow;
    const joined = await joinLaterEpoch(wallet, node, state, view);
    if (joined !== undefined) return { did: 'staged', epoch: joined };
    const abandoned = await discardDeadEpochs(wallet, node, state, view);
    if (abandoned !== undefined) return { did: 'abandoned', epoch: abandoned };
    if (current !== undefined && (await retire(wallet, node, view, current))) {
      return { did: 'retired', epoch: current.previous };
    }
    // Signing comes before the backup and the verifier, whose failure must not block the way out of a bad epoch.
    const next = await signNext(wallet, node, await stateOf(node), view);
    if (current === undefined || next.did !== 'nothing' || isGoingBack(view)) return next;
    const secured = await secure(wallet, node, view, current);
    return secured ?? { did: 'nothing', waitsFor: next.waitsFor ?? findPending(wallet, view, current) };
  });
}

/** Switches to the committed epoch, and keeps the other nodes informed on whether this node can read its share. */
async function follow(wallet: Wallet, node: Node, state: NodeState, current: EpochView): Promise<Advance | undefined> {
  const { epoch } = current;
  const loss = await findLoss(wallet, node, current);
  const isAcknowledged = current.acknowledged.has(node.name);
  if (loss !== undefined && !isAcknowledged && state.committed < epoch) {
    // The node stays with the previous epoch, which the others hand over as long as it does not acknowledge.
    await reportReadable(wallet, node, current, false);
    throw loss;
  }
  // Also for a node whose disk was lost or restored since it acknowledged, which could take part in no later epoch.
  await rememberCommitted(wallet, node, current);
  if (await reportReadable(wallet, node, current, loss === undefined)) {
    return { did: loss === undefined ? 'found' : 'lost', epoch };
  }
  if (loss !== undefined || (isAcknowledged && state.committed === epoch)) return undefined;
  await publishAcknowledged(wallet, node, current);
  return { did: 'acknowledged', epoch };
}

async function signNext(wallet: Wallet, node: Node, state: NodeState, view: WalletView): Promise<Advance> {
  const current = view.epochs.get(view.committed);
  const names = [...wallet.nodes.keys()];
  if (current !== undefined && !names.every((name) => current.acknowledged.has(name) || isLost(current, name))) {
    return { did: 'nothing', waitsFor: 'acknowledgements' };
  }
  const [next] = [...view.epochs.values()]
    .filter((one) => one.epoch > view.committed && one.commit === undefined && one.staged.has(node.name))
    .filter((one) => !isOver(one, node.name, view.committed))
    .toSorted((a, b) => a.epoch - b.epoch);
  if (next === undefined) return { did: 'nothing', waitsFor: undefined };
  const commit = commitOf(wallet, next);
  if (commit === undefined) return { did: 'nothing', waitsFor: 'staging' };
  if (next.votes.has(node.name)) return { did: 'nothing', waitsFor: 'signatures' };
  await signCommit(wallet, node, state, view, { ...next, commit: statementText(COMMIT, commit) });
  return { did: 'signed', epoch: next.epoch };
}

/** Every check that can refuse the epoch runs here, before the signature that cannot be taken back. */
async function signCommit(
  wallet: Wallet,
  node: Node,
  state: NodeState,
  view: WalletView,
  next: EpochView & { readonly commit: string },
): Promise<void> {
  const { epoch, commit: text } = next;
  const decision = hashOf(text);
  const { decided } = state;
  if (decided !== undefined && (decided.epoch > epoch || (decided.epoch === epoch && decided.decision !== decision))) {
    throw conflict(
      wallet,
      epoch,
      'this node has already abandoned this epoch, signed a different commit record for it, or moved on to a later epoch',
    );
  }
  // The decision is final, and its signature may be out already. Holding it back now would block every later epoch.
  if (decided?.epoch === epoch) return publish(node, 'commit', text);
  if (readStatement(COMMIT, text).previous !== state.committed) {
    throw conflict(wallet, epoch, `this epoch does not follow epoch ${state.committed}, which this node uses`);
  }
  const loss = await findLoss(wallet, node, next);
  if (loss !== undefined) {
    throw new QuorateError(loss.code, loss.message, {
      hint: `This epoch is not committed. Abandon it: quorate shares refresh ${wallet.name} --node ${node.name} --abandon ${epoch}`,
    });
  }
  await assertWalletKey(wallet, view, await readOwnHeader(wallet, node, next));
  await checkOwnShare(wallet, node, next);
  await node.state.write({ ...state, decided: { epoch, decision } });
  await publish(node, 'commit', text);
}

/** Backs the committed epoch up, and confirms it. */
async function secure(wallet: Wallet, node: Node, view: WalletView, current: EpochView): Promise<Advance | undefined> {
  if (isLost(current, node.name)) return undefined;
  if (node.backUp !== undefined && missingBackups(wallet, current).includes(node.name)) {
    await publishBackup(node, await node.backUp(current));
    return { did: 'backed up', epoch: current.epoch };
  }
  const isConfirmed = await confirmUnattended(wallet, node, view, current);
  return isConfirmed ? { did: 'confirmed', epoch: current.epoch } : undefined;
}

/** The statements that are still to come for a committed epoch. An epoch without any evidence awaits none. */
export function findPending(wallet: Wallet, view: WalletView, current: EpochView): Pending | undefined {
  if (!allAcknowledged(wallet, current)) return 'acknowledgements';
  if (lostNodes(wallet, current).length > 0) return undefined;
  if (missingBackups(wallet, current).length > 0) return 'backups';
  const isPending = unconfirmedNodes(wallet, view, current).length > 0;
  const hasBegun = current.confirmed.size > 0 || hasAutomaticEvidence(wallet, current);
  return isPending && hasBegun ? 'confirmations' : undefined;
}
