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
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import { findPendingRefreshPhase } from './refresh-steps.ts';
import type { NodeKvStoreAnomalies } from './sync-share-status-statements.ts';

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
    | 'unknown-signer';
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
  if (findPendingRefreshPhase(wallet, walletState, current) !== undefined) return false;
  const isBlocked =
    listNodesWithLostShare(wallet, current).length > 0 || listUnconfirmedNodes(wallet, walletState, current).length > 0;
  return isBlocked || listNodesKeepingPreviousShare(wallet, walletState, current).length === 0;
}

function findKeptEpochRange(wallet: Wallet, walletState: WalletState): WalletStatus['kept'] {
  const current = walletState.epochs.get(walletState.committed);
  if (current === undefined) return undefined;
  const lastRetired = (node: string): number =>
    Math.max(
      0,
      ...[...walletState.epochs.values()].filter(({ retired }) => retired.has(node)).map(({ epoch }) => epoch),
    );
  const nodesKeepingShare = listNodesKeepingPreviousShare(wallet, walletState, current);
  if (nodesKeepingShare.length === 0) return undefined;
  return { first: Math.min(...nodesKeepingShare.map(lastRetired)) + 1, last: current.previous };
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
      const text = `${node}'s signed statements do not match its signing key in quorate.yaml. If that key was edited manually, restore the old key, and use quorate shares replace-key.`;
      return { code: 'unknown-signer', severity: 'wrong', text };
    }),
  ];
}

export function listWalletStatusWarnings(wallet: Wallet, walletState: WalletState): WalletStatusWarning[] {
  const current = walletState.epochs.get(walletState.committed);
  if (current === undefined) return listSplitRefreshWarnings(wallet, walletState);
  const { epoch } = current;
  const kept = findKeptEpochRange(wallet, walletState);
  const lost = listNodesWithLostShare(wallet, current);
  const nodesWithoutBackup = [...(wallet.backups?.keys() ?? [])]
    .filter((node) => !lost.includes(node) && getLatestBackup(wallet, current, node) === undefined)
    .sort();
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
    ...listSplitRefreshWarnings(wallet, walletState),
  ];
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
  const allStaged = [...wallet.nodes.keys()].every((node) => openEpochs.some(({ staged }) => staged.has(node)));
  if (!allStaged || openEpochs.some(({ staged }) => staged.size === wallet.nodes.size)) return [];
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
  const revert =
    kept === undefined
      ? undefined
      : `revert on every node: quorate shares revert ${wallet.name} --node NODE --to ${kept}`;
  if (wallet.backups?.has(node) === true) {
    // A backup may exist even so: its report can be lost with a KV store.
    return `If ${node} has a backup of key share epoch ${current.epoch}, run on that node: ${restore}. Otherwise ${revert ?? 'restore an earlier backup on every node, with quorate shares restore --go-back'}`;
  }
  if (revert !== undefined) return `To recover, ${revert}`;
  return wallet.nodes.size - listNodesWithLostShare(wallet, current).length >= wallet.threshold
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
  const unconfirmed = listUnconfirmedNodes(wallet, walletState, current);
  const isBlocked =
    listNodesWithLostShare(wallet, current).length > 0 || listNodesWithoutBackup(wallet, current).length > 0;
  const confirm = `quorate shares confirm ${wallet.name} --node NODE`;
  const step = isBlocked
    ? `They are not destroyed while a current share or its backup (epoch ${current.epoch}) is missing.`
    : unconfirmed.length === 0 || canConfirmRefreshAutomatically(wallet, current)
      ? `Run quorate shares refresh ${wallet.name} --node NODE on each node, while an operator runs it without --node.`
      : current.confirmed.size > 0
        ? `Key share epoch ${current.epoch} is not confirmed by ${unconfirmed.join(', ')}. On these nodes, run: ${confirm}`
        : `The shares of epoch ${current.epoch} have not been tested yet. Verify them with a test signature: ${confirm}. If they cannot sign, revert on every node: quorate shares revert ${wallet.name} --node NODE --to ${last}`;
  return { code: 'epoch-kept', severity: 'open', text: `${subject} can still reconstruct the key. ${step}` };
}
