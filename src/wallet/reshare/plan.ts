import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { assertWalletInUse } from '../shares/node-state.ts';
import {
  describeNodeSet,
  getLatestNodeSet,
  isSameNodeSet,
  listLeavingNodes,
  type NodeSet,
} from '../shares/node-sets.ts';
import { listNodesKeepingPreviousShare, listUnconfirmedNodes } from '../shares/share-retirement-checks.ts';
import { computeWalletState, hasRefreshFailed, type Wallet, type WalletState } from '../shares/share-version-state.ts';
import { lastFormerEpoch } from '../shares/stage-new-share.ts';
import { findStoredNodeSet } from '../shares/stored-node-set.ts';
import type { CollectedShareStatusStatements } from '../shares/sync-share-status-statements.ts';

type Collected = Pick<CollectedShareStatusStatements, 'statements' | 'storeErrors'>;
type Holders = Omit<NodeSet, 'firstEpoch'>;

interface ResharingRequest {
  /** In alphabetical order. Default, like the threshold's: unchanged. */
  readonly nodes: readonly string[] | undefined;
  readonly threshold: number | undefined;
  /** The nodes that will never answer again. */
  readonly lost: readonly string[];
}

export interface ResharingPlan {
  /** The sets to append to `node-sets`; none if it already ends with the target. */
  readonly sets: readonly NodeSet[];
  readonly held: Holders;
  readonly target: NodeSet;
}

/**
 * Plans the change of a wallet's nodes. The new set begins after every epoch that the present nodes have used.
 * @throws QuorateError `usage`, `epoch-uncommitted`, `epoch-conflict`, `wallet-retired`, and the error of an unread store.
 */
export function planResharing(wallet: Wallet, collected: Collected, request: ResharingRequest): ResharingPlan {
  const earlierSets = wallet.nodeSets ?? [{ firstEpoch: 1, ...findFirstNodeSet(wallet, collected) }];
  const pinned = { ...wallet, nodeSets: earlierSets };
  const walletState = computeWalletState(pinned, collected.statements);
  assertWalletInUse(pinned, walletState);
  const latest = getLatestNodeSet(pinned);
  const current = walletState.epochs.get(walletState.committed);
  assertStoresRead(collected, current?.members ?? latest.nodes, request.lost);
  if (current === undefined) throw nothingToReshareError(wallet);
  const held = { threshold: current.threshold, nodes: current.members };
  const wanted = { threshold: request.threshold ?? latest.threshold, nodes: request.nodes ?? latest.nodes };
  assertValidTarget(wanted, request.lost);
  if (isSameNodeSet(wanted, latest)) return { sets: [], held, target: latest };
  assertStoresRead(collected, latest.nodes, request.lost);
  assertNoRefreshInProgress(wallet, walletState, request.lost);
  const usedEpochs = [...walletState.epochs.values()]
    // The numbers that a lost node chose do not count: its thief could choose the highest one.
    .filter(({ staged }) => [...staged.keys()].some((node) => !request.lost.includes(node)))
    .map(({ epoch }) => epoch);
  const target = {
    firstEpoch: Math.max(current.epoch, latest.firstEpoch, lastFormerEpoch(pinned), ...usedEpochs) + 1,
    ...wanted,
  };
  return { sets: [...(wallet.nodeSets === undefined ? earlierSets : []), target], held, target };
}

/** The entry of a joining node is already in quorate.yaml, so only the commit record tells the present nodes. */
function findFirstNodeSet(wallet: Wallet, collected: Collected): Holders {
  const stored = findStoredNodeSet(wallet, computeWalletState(wallet, collected.statements));
  if (stored === undefined) {
    assertStoresRead(collected, [...wallet.nodes.keys()], []);
    throw nothingToReshareError(wallet);
  }
  const missing = stored.nodes.filter((node) => !wallet.nodes.has(node));
  if (missing.length === 0) return stored;
  throw new QuorateError(
    'usage',
    `${missing.join(', ')} holds a share of ${wallet.name}, but has no entry in quorate.yaml`,
    {
      hint: 'Restore the entry. quorate shares reshare --finish removes it when the node has left.',
    },
  );
}

function nothingToReshareError({ name }: Wallet): QuorateError {
  return new QuorateError('epoch-uncommitted', `${name} has no committed key shares to reshare`, {
    hint: 'For a new wallet, edit its nodes and threshold in quorate.yaml. Otherwise run quorate shares status.',
  });
}

function assertValidTarget({ nodes, threshold }: Holders, lost: readonly string[]): void {
  if (new Set(nodes).size !== nodes.length || nodes.length < Math.max(2, threshold))
    throw new QuorateError(
      'usage',
      `--nodes must name at least ${Math.max(2, threshold)} different nodes, each of them once`,
    );
  if (lost.some((node) => nodes.includes(node))) {
    throw new QuorateError('usage', 'a --lost node cannot hold new shares', {
      hint: 'Leave it out of --nodes. To keep the node, recover it with quorate node recover.',
    });
  }
}

/** An unread store may hold a later commit record. */
export function assertStoresRead({ storeErrors }: Collected, nodes: readonly string[], lost: readonly string[]): void {
  for (const [node, error] of storeErrors) {
    if (!nodes.includes(node) || lost.includes(node)) continue;
    throw new QuorateError(
      isQuorateError(error) ? error.code : 'server-unreachable',
      `cannot read ${node}'s KV store: ${error.message}`,
      {
        hint: `Nothing was changed. If ${node} is leaving, and its cluster is gone for good, add --lost ${node}.`,
      },
    );
  }
}

/**
 * A refresh that a node has signed could still be committed by nodes that have the old quorate.yaml. A lost node's
 * signature does not count: its thief could sign any number of epochs.
 */
function assertNoRefreshInProgress(wallet: Wallet, { epochs, committed }: WalletState, lost: readonly string[]): void {
  const open = [...epochs.values()].find(
    (one) =>
      one.epoch > committed &&
      [...one.votes.keys()].some((node) => !lost.includes(node)) &&
      !hasRefreshFailed(one) &&
      !lost.some((node) => one.members.includes(node) && !one.votes.has(node)),
  );
  if (open === undefined) return;
  const unsigned = open.members.filter((node) => !open.votes.has(node));
  throw new QuorateError(
    'epoch-conflict',
    `${wallet.name}: epoch ${open.epoch} is in progress, and waits for the signature of ${unsigned.join(', ')}`,
    {
      hint: `On such a node, run quorate shares refresh ${wallet.name} --node NODE, with --abandon ${open.epoch} to cancel. If the node is gone for good, add --lost NODE here.`,
    },
  );
}

/**
 * Checks that the new set holds confirmed shares, and that no node but a lost one still has earlier shares.
 * @throws QuorateError `usage`, `epoch-conflict`, and the error of an unread store.
 */
export function assertResharingComplete(wallet: Wallet, collected: Collected, lost: readonly string[]): void {
  const target = getLatestNodeSet(wallet);
  if (wallet.nodeSets === undefined) {
    throw new QuorateError('usage', `${wallet.name} is not being reshared`, {
      hint: 'To begin, specify --nodes and --threshold.',
    });
  }
  assertValidTarget(target, lost);
  assertStoresRead(collected, [...target.nodes, ...listLeavingNodes(wallet)], lost);
  const walletState = computeWalletState(wallet, collected.statements);
  const current = walletState.epochs.get(walletState.committed);
  const unfinished = (message: string, hint: string): QuorateError =>
    new QuorateError('epoch-conflict', `the resharing of ${wallet.name} is not complete: ${message}`, { hint });
  if (current === undefined || !isSameNodeSet(target, { threshold: current.threshold, nodes: current.members }))
    throw unfinished(
      `no epoch of ${describeNodeSet(target)} is committed`,
      `Run quorate shares status ${wallet.name} for the next step.`,
    );
  const cancelled = [...walletState.epochs.values()].find(
    (one) => one.epoch > current.epoch && one.hasFormerMembers && one.staged.size > 0,
  );
  if (cancelled !== undefined) {
    throw unfinished(
      `the nodes still store their shares of the cancelled epoch ${cancelled.epoch}`,
      'Refresh the shares with the MPC program, after which the nodes destroy them.',
    );
  }
  const unconfirmed = listUnconfirmedNodes(walletState, current);
  if (unconfirmed.length > 0)
    throw unfinished(
      `epoch ${current.epoch} is not confirmed by ${unconfirmed.join(', ')}`,
      `Run quorate shares status ${wallet.name} for the next step.`,
    );
  const keeping = listNodesKeepingPreviousShare(wallet, walletState, current).filter((node) => !lost.includes(node));
  if (keeping.length > 0) {
    throw unfinished(
      `the old shares are still stored on ${keeping.join(', ')}`,
      `Run quorate shares refresh ${wallet.name} as an operator, and then with --node on each of these nodes. If a leaving node is gone for good, add --lost NODE.`,
    );
  }
}
