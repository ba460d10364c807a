import { findSignedButUncommittedShareEpoch } from './abandon-refresh.ts';
import { publishRetirement } from './confirm-new-and-retire-old-shares.ts';
import { sha256OfText } from './envelope.ts';
import type { MpcNode, MpcNodeLocalState } from './mpc-node-types.ts';
import {
  publishShareStatusStatement,
  readNodeWalletState,
  requireCommittedShareEpoch,
  saveCommittedShareEpoch,
  shareRefreshConflictError,
} from './node-state.ts';
import {
  type Decision,
  hasRefreshFailed,
  isWalletRetired,
  type ShareEpochState,
  type Wallet,
  WALLET_CLOSED_STATEMENT_FORMAT,
  type WalletState,
} from './share-version-state.ts';
import { serialiseNodeStatement } from './sign-and-parse-status-statement.ts';
import { destroyShareVersion, listStoredShareVersions } from './stored-share.ts';

/*
 * A wallet is retired once a threshold of its nodes has signed that decision, so no single node can stop it, and an
 * absent spare node cannot keep it alive. A node destroys its shares only after a decision of its own.
 */

/**
 * Returns the epoch for which this node can sign the decision.
 * @throws QuorateError `epoch-conflict` during a refresh, or if the node holds no share; `epoch-uncommitted`.
 */
export async function readRetirableEpoch(wallet: Wallet, node: MpcNode): Promise<ShareEpochState> {
  const { view } = await readNodeWalletState(wallet, node);
  const retiredEpoch = isWalletRetired(view) ? view.epochs.get(view.committed) : undefined;
  const current = retiredEpoch ?? requireCommittedShareEpoch(wallet, view);
  if (!current.members.includes(node.name))
    throw shareRefreshConflictError(wallet, current.epoch, `${node.name} holds no share of this epoch`);
  const open = [...view.epochs.values()].find(
    (one) => one.epoch > current.epoch && one.staged.has(node.name) && !hasRefreshFailed(one),
  );
  if (open === undefined || retiredEpoch !== undefined) return current;
  throw shareRefreshConflictError(
    wallet,
    open.epoch,
    'finish or abandon this share refresh before retiring the wallet',
  );
}

/**
 * Publishes this node's decision.
 * @param epoch the epoch that the person was shown.
 * @throws QuorateError `epoch-conflict` if that is no longer the committed one; as `readRetirableEpoch`.
 */
export function decideToRetireWallet(wallet: Wallet, node: MpcNode, epoch: number, decision: Decision): Promise<void> {
  return node.state.exclusively(async () => {
    const current = await readRetirableEpoch(wallet, node);
    if (current.epoch !== epoch) throw shareRefreshConflictError(wallet, epoch, 'the shares were refreshed meanwhile');
    const statement = { wallet: wallet.name, epoch, commit: sha256OfText(current.commit ?? ''), ...decision };
    await publishShareStatusStatement(
      node,
      'closed',
      serialiseNodeStatement(WALLET_CLOSED_STATEMENT_FORMAT, statement),
    );
  });
}

/**
 * Destroys all of this node's shares of a retired wallet. The caller holds the node's lock.
 * @returns whether it did.
 */
export async function destroyRetiredWallet(
  wallet: Wallet,
  node: MpcNode,
  state: MpcNodeLocalState,
  walletState: WalletState,
  current: ShareEpochState,
): Promise<boolean> {
  if (!current.closed.has(node.name)) return false;
  // The epoch that this node has signed since may be committed, which withdraws the decisions.
  if ((findSignedButUncommittedShareEpoch(node.name, state, walletState) ?? 0) > current.epoch) return false;
  const epochs = await listStoredShareVersions(node);
  if (epochs.length === 0 && current.retired.has(node.name)) return false;
  await saveCommittedShareEpoch(node, current);
  for (const epoch of epochs) await destroyShareVersion(node, epoch);
  await publishRetirement(wallet, node, current.epoch);
  return true;
}

/** Describes the decisions so far, and the next step. Empty if there is no decision. */
export function describeRetirement({ name }: Wallet, current: ShareEpochState): string[] {
  const { closed, threshold, members, retired } = current;
  if (closed.size === 0) return [];
  const keeping = members.filter((node) => !retired.has(node));
  const onNode = `quorate shares retire ${name} --node NODE --as NAME --reason TEXT`;
  const nextStep =
    closed.size < threshold
      ? `The wallet stays in use until ${threshold} nodes have decided: ${onNode}. A share refresh withdraws the decisions.`
      : keeping.length > 0
        ? `The wallet is retired. To destroy the shares of ${keeping.join(', ')}, run there: ${onNode}`
        : `The wallet is retired, and the nodes have destroyed their shares. To remove its logins, run: quorate shares retire ${name} --finish`;
  return [
    ...[...closed].map(
      ([node, { by, reason, time }]) =>
        `${by} decided on ${node} to retire the wallet, on ${time.slice(0, 10)}: ${reason}`,
    ),
    nextStep,
  ];
}
