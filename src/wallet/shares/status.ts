import { omitUndefined } from '../../core/omit-undefined.ts';
import { getLatestBackup, hasUnreadableBackup } from './backup-reports.ts';
import {
  canConfirmRefreshAutomatically,
  listNodesKeepingPreviousShare,
  listNodesWithLostShare,
  listNodesWithoutBackup,
  listUnconfirmedNodes,
} from './share-retirement-checks.ts';
import {
  type ShareEpochState,
  type ShareValidityEvidence,
  hasRefreshFailed,
  isShareLost,
  isWalletRetired,
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import { findPendingRefreshPhase } from './refresh-steps.ts';
import type { NodeKvStoreAnomalies } from './sync-share-status-statements.ts';
import { describeNodeSet, getLatestNodeSet, getNodeSet, isSameNodeSet, listLeavingNodes } from './node-sets.ts';
import { describeRetirement } from './retire-wallet.ts';
import { findNodeSetMismatch } from './stored-node-set.ts';

/** A wallet's status, computed from its nodes' signed statements. */
export interface WalletStatus {
  /** The last epoch with a commit record; 0 for none. */
  readonly committed: number;
  /** Whether the nodes have taken every step that needs no operator. Earlier epochs may still be `kept`. */
  readonly settled: boolean;
  /** The epoch that is being staged or signed, if there is one. */
  readonly next?: number;
  /** The range of earlier epochs that some node has not retired. */
  readonly kept?: { readonly first: number; readonly last: number };
  readonly publicKey?: string;
  /** The nodes and threshold of the committed epoch, if the wallet was ever reshared. */
  readonly nodeSet?: { readonly threshold: number; readonly nodes: readonly string[] };
  /** Present if the wallet was retired for good. */
  readonly retired?: true;
  readonly nodes: readonly NodeStatus[];
  readonly advice: readonly WalletStatusWarning[];
}

interface NodeStatus {
  readonly node: string;
  readonly staged: readonly number[];
  readonly signed: readonly number[];
  /** Excludes the epochs whose share the node has lost. */
  readonly acknowledged: readonly number[];
  readonly backedUp: readonly number[];
  readonly confirmed: readonly number[];
  readonly retired: readonly number[];
  readonly abandoned: readonly number[];
  readonly lost: readonly number[];
  /** The epochs for which the node signed contradictory statements. */
  readonly contradicted: readonly number[];
  /** The evidence with which the node confirmed the committed epoch. */
  readonly evidence?: ShareValidityEvidence;
}

/** A problem that needs an operator's attention, with the next step. */
export interface WalletStatusWarning {
  readonly code:
    | 'share-lost'
    | 'backup-missing'
    | 'epoch-kept'
    | 'no-evidence'
    | 'attempts-differ'
    | 'store-rolled-back'
    | 'unknown-signer'
    | 'nodes-differ'
    | 'resharing'
    | 'wallet-retired';
  readonly severity: 'open' | 'wrong';
  readonly text: string;
}

const NO_ANOMALIES: NodeKvStoreAnomalies = { rolledBack: [], unknownSigners: [] };

/**
 * Returns a view in which the share of a node with a rolled-back store counts as lost, until the node reports again.
 */
export function markRolledBackSharesAsLost(
  walletState: WalletState,
  { rolledBack }: NodeKvStoreAnomalies,
): WalletState {
  const current = walletState.epochs.get(walletState.committed);
  if (current === undefined) return walletState;
  const assumedLosses = rolledBack.map((node) => [node, { sequence: 0, readable: false }] as const);
  const readable = new Map([...current.readable, ...assumedLosses.filter(([node]) => !isShareLost(current, node))]);
  return { ...walletState, epochs: new Map(walletState.epochs).set(current.epoch, { ...current, readable }) };
}

/** Describes a wallet for which no commit record was found. A KV store that was not read may hold one. */
export function describeWalletWithoutCommittedShares(hasUnreadStore: boolean): string {
  return hasUnreadStore ? 'the committed epoch is unknown' : 'no epoch is committed';
}

export function computeWalletStatus(
  wallet: Wallet,
  reportedState: WalletState,
  anomalies = NO_ANOMALIES,
): WalletStatus {
  const walletState = markRolledBackSharesAsLost(reportedState, anomalies);
  const epochs = [...walletState.epochs.values()].toSorted((a, b) => a.epoch - b.epoch);
  const current = walletState.epochs.get(walletState.committed);
  const next = epochs.find(
    (one) => one.epoch > walletState.committed && !hasRefreshFailed(one) && one.staged.size > 0,
  )?.epoch;
  const listEpochsWhere = (predicate: (epoch: ShareEpochState) => boolean): readonly number[] =>
    epochs.filter(predicate).map(({ epoch }) => epoch);
  const [staged] = current?.staged.values() ?? [];
  return {
    committed: walletState.committed,
    settled: current !== undefined && next === undefined && isSettled(wallet, walletState, current),
    ...omitUndefined({ next, kept: findKeptEpochRange(wallet, walletState), publicKey: staged?.header.commitment[0] }),
    ...(current && wallet.nodeSets && { nodeSet: { threshold: current.threshold, nodes: current.members } }),
    ...(isWalletRetired(walletState) && { retired: true }),
    nodes: [...wallet.nodes.keys()].sort().map((node) => ({
      node,
      staged: listEpochsWhere((one) => one.staged.has(node)),
      signed: listEpochsWhere((one) => one.votes.has(node)),
      acknowledged: listEpochsWhere((one) => one.acknowledged.has(node) && !isShareLost(one, node)),
      backedUp: listEpochsWhere((one) => one.backups.has(node) && !hasUnreadableBackup(one, node)),
      confirmed: listEpochsWhere((one) => one.confirmed.has(node)),
      retired: listEpochsWhere((one) => one.retired.has(node)),
      abandoned: listEpochsWhere((one) => one.abandoned.has(node)),
      lost: listEpochsWhere((one) => isShareLost(one, node)),
      contradicted: listEpochsWhere((one) => one.contradicted.has(node)),
      ...omitUndefined({ evidence: current?.confirmed.get(node) }),
    })),
    advice: [
      ...listKvStoreAnomalyWarnings(wallet, reportedState, anomalies),
      ...listWalletStatusWarnings(wallet, reportedState),
    ],
  };
}

function isSettled(wallet: Wallet, walletState: WalletState, current: ShareEpochState): boolean {
  if (isWalletRetired(walletState)) return [...current.closed.keys()].every((node) => current.retired.has(node));
  if (findPendingRefreshPhase(wallet, walletState, current) !== undefined) return false;
  const isBlocked = listNodesWithLostShare(current).length > 0 || listUnconfirmedNodes(walletState, current).length > 0;
  // A leaving node is not awaited: it may be lost.
  const keeping = listNodesKeepingPreviousShare(wallet, walletState, current);
  return isBlocked || !keeping.some((node) => current.members.includes(node));
}

function findKeptEpochRange(wallet: Wallet, walletState: WalletState): WalletStatus['kept'] {
  const current = walletState.epochs.get(walletState.committed);
  if (current === undefined || isWalletRetired(walletState)) return undefined;
  const lastRetired = (node: string): number =>
    Math.max(
      0,
      ...[...walletState.epochs.values()].filter(({ retired }) => retired.has(node)).map(({ epoch }) => epoch),
    );
  const nodesKeepingShare = listNodesKeepingPreviousShare(wallet, walletState, current);
  if (nodesKeepingShare.length === 0) return undefined;
  const last = current.previous;
  return { first: Math.min(...nodesKeepingShare.map((node) => lastRetired(node) + 1), last), last };
}

export function listKvStoreAnomalyWarnings(
  wallet: Wallet,
  { epochs, committed }: WalletState,
  anomalies: NodeKvStoreAnomalies,
): WalletStatusWarning[] {
  const current = epochs.get(committed);
  const unreported = anomalies.rolledBack.filter((node) => current !== undefined && !isShareLost(current, node));
  return [
    ...unreported.map((node): WalletStatusWarning => {
      const text = `The KV store of ${node} was rolled back or replaced, and may have lost its share of epoch ${committed}. On that node, run: quorate shares refresh ${wallet.name} --node ${node}`;
      return { code: 'store-rolled-back', severity: 'wrong', text };
    }),
    ...anomalies.unknownSigners.map((node): WalletStatusWarning => {
      const text = `${node}'s signed statements do not match its signing key in quorate.yaml. If the node was recovered, get the new quorate.yaml. If that key was edited manually, restore the old key, and use quorate shares replace-key.`;
      return { code: 'unknown-signer', severity: 'wrong', text };
    }),
  ];
}

export function listWalletStatusWarnings(wallet: Wallet, walletState: WalletState): WalletStatusWarning[] {
  const current = walletState.epochs.get(walletState.committed);
  if (current === undefined) {
    const mismatch = findNodeSetMismatch(wallet, walletState);
    if (mismatch === undefined) return listSplitRefreshWarnings(wallet, walletState);
    return [{ code: 'nodes-differ', severity: 'wrong', text: `${mismatch.message}. ${mismatch.hint}` }];
  }
  const retirement = describeRetirement(wallet, current).map((text): WalletStatusWarning => ({
    code: 'wallet-retired',
    severity: 'open',
    text,
  }));
  if (isWalletRetired(walletState)) return retirement;
  const { epoch } = current;
  const kept = findKeptEpochRange(wallet, walletState);
  const lost = listNodesWithLostShare(current);
  const nodesWithoutBackup = current.members
    .filter((node) => wallet.backups?.has(node) === true && !lost.includes(node))
    .filter((node) => getLatestBackup(wallet, current, node) === undefined);
  const decisions = [...current.confirmed].flatMap(([node, evidence]): WalletStatusWarning[] => {
    if (evidence.type !== 'decision') return [];
    const text = `${evidence.by} confirmed epoch ${epoch} on ${node} without a test signature, on ${evidence.time.slice(0, 10)}: ${evidence.reason}`;
    return [{ code: 'no-evidence', severity: 'open', text }];
  });
  return [
    ...lost.map((node): WalletStatusWarning => {
      const text = `${node} cannot read its share of epoch ${epoch}. ${describeRecoveryStep(wallet, current, node, kept?.last)}`;
      return { code: 'share-lost', severity: 'wrong', text };
    }),
    ...nodesWithoutBackup.map((node): WalletStatusWarning => {
      const text = `${node} ${describeMissingBackup(wallet, current, node)}. On that node, run: quorate shares backup ${wallet.name} --node ${node}`;
      return { code: 'backup-missing', severity: 'wrong', text };
    }),
    ...(kept === undefined ? [] : [buildOldSharesWarning(wallet, walletState, current, kept)]),
    ...decisions,
    ...retirement,
    ...listResharingWarnings(wallet, current),
    ...listSplitRefreshWarnings(wallet, walletState),
  ];
}

function listResharingWarnings(wallet: Wallet, current: ShareEpochState): WalletStatusWarning[] {
  const target = getLatestNodeSet(wallet);
  const held = { nodes: current.members, threshold: current.threshold };
  const isFinished = listLeavingNodes(wallet).length === 0 && wallet.threshold === target.threshold;
  if (isSameNodeSet(held, target) && isFinished) return [];
  const text = isSameNodeSet(held, target)
    ? `The shares are held by ${describeNodeSet(target)}. Once they are confirmed, run: quorate shares reshare ${wallet.name} --finish`
    : `The shares are still held by ${describeNodeSet(held)}. To move them to ${describeNodeSet(target)}, run the MPC program's resharing, and quorate shares put on each of these nodes.`;
  return [{ code: 'resharing', severity: 'open', text }];
}

function describeMissingBackup(wallet: Wallet, current: ShareEpochState, node: string): string {
  const backup = `backup of epoch ${current.epoch}`;
  if (hasUnreadableBackup(current, node)) return `could not read any copy of its ${backup}`;
  if (!current.backups.has(node)) return `has no ${backup}`;
  const custodians = wallet.backups?.get(node);
  return custodians === undefined || current.readBacks.get(node)?.custodians === custodians
    ? `has no ${backup} in the folders that quorate.yaml lists`
    : `has no ${backup} for the custodians in quorate.yaml`;
}

/** Warns if every node has staged a share but no epoch has all of them: the nodes would wait for each other forever. */
function listSplitRefreshWarnings(wallet: Wallet, { epochs, committed }: WalletState): WalletStatusWarning[] {
  const openEpochs = [...epochs.values()].filter(
    (one) => one.epoch > committed && !hasRefreshFailed(one) && one.staged.size > 0,
  );
  const { nodes } = getLatestNodeSet(wallet);
  const allStaged = nodes.every((node) => openEpochs.some(({ staged }) => staged.has(node)));
  if (!allStaged || openEpochs.some(({ staged }) => staged.size === nodes.length)) return [];
  const epochNumbers = openEpochs.map(({ epoch }) => epoch).sort((a, b) => a - b);
  const text = `The nodes stored new shares under different epochs (${epochNumbers.join(' and ')}). Run the refresh again on all nodes, and give quorate shares put the same --run value on each.`;
  return [{ code: 'attempts-differ', severity: 'open', text }];
}

function describeRecoveryStep(
  wallet: Wallet,
  current: ShareEpochState,
  node: string,
  kept: number | undefined,
): string {
  const restore = `quorate shares restore ${wallet.name} --node ${node} --backup DIR`;
  if (current.backups.has(node)) return `On that node, run: ${restore}`;
  if (wallet.kind === 'keyring')
    return `On that node, restore the newest backup, with --go-back if it is of an earlier epoch: ${restore}`;
  const revert =
    kept === undefined
      ? undefined
      : `revert on every node: quorate shares revert ${wallet.name} --node NODE --to ${kept}`;
  if (wallet.backups?.has(node) === true) {
    // A backup may exist even so: its report can be lost with a KV store.
    return `If ${node} has a backup of key share epoch ${current.epoch}, run on that node: ${restore}. Otherwise ${revert ?? 'restore an earlier backup on every node, with quorate shares restore --go-back'}`;
  }
  if (revert !== undefined) return `To recover, ${revert}`;
  return current.members.length - listNodesWithLostShare(current).length >= current.threshold
    ? 'Run a share refresh with the MPC program, to give this node a new share.'
    : "The wallet cannot sign without this share. Look for a snapshot of the node's cluster or a copy of its folder, and delete nothing.";
}

function buildOldSharesWarning(
  wallet: Wallet,
  walletState: WalletState,
  current: ShareEpochState,
  { first, last }: NonNullable<WalletStatus['kept']>,
): WalletStatusWarning {
  const subject =
    first < last
      ? `The old key shares of epochs ${first} to ${last} are still stored, and`
      : `The old key shares of epoch ${last} are still stored, and`;
  const unconfirmed = listUnconfirmedNodes(walletState, current);
  const isBlocked = listNodesWithLostShare(current).length > 0 || listNodesWithoutBackup(wallet, current).length > 0;
  const confirm = `quorate shares confirm ${wallet.name} --node NODE`;
  const previousSet = getNodeSet(wallet, last);
  const goBack = isSameNodeSet(previousSet, getLatestNodeSet(wallet))
    ? ''
    : `run quorate shares reshare ${wallet.name} --nodes ${previousSet.nodes.join()} --threshold ${previousSet.threshold}, and `;
  const step = isBlocked
    ? `They are not destroyed while a current share or its backup (epoch ${current.epoch}) is missing.`
    : unconfirmed.length === 0 || canConfirmRefreshAutomatically(wallet, current)
      ? `Run quorate shares refresh ${wallet.name} --node NODE on each node, while an operator runs it without --node.`
      : current.confirmed.size > 0
        ? `Key share epoch ${current.epoch} is not confirmed by ${unconfirmed.join(', ')}. On these nodes, run: ${confirm}`
        : `The shares of epoch ${current.epoch} have not been tested yet. Verify them with a test signature: ${confirm}. If they cannot sign, ${goBack}revert on every node: quorate shares revert ${wallet.name} --node NODE --to ${last}`;
  return { code: 'epoch-kept', severity: 'open', text: `${subject} can still reconstruct the key. ${step}` };
}
