import { omitUndefined } from '../../core/omit-undefined.ts';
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
import type { NodeKvStoreAnomalies } from './sync-signed-statements.ts';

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
export function treatRollbacksAsShareLoss(view: WalletState, { rolledBack }: NodeKvStoreAnomalies): WalletState {
  const current = view.epochs.get(view.committed);
  if (current === undefined) return view;
  const doubts = rolledBack.map((node) => [node, { sequence: 0, readable: false }] as const);
  const readable = new Map([...current.readable, ...doubts.filter(([node]) => !isShareLost(current, node))]);
  return { ...view, epochs: new Map(view.epochs).set(current.epoch, { ...current, readable }) };
}

export function computeWalletStatus(wallet: Wallet, stated: WalletState, signs = NO_ANOMALIES): WalletStatus {
  const view = treatRollbacksAsShareLoss(stated, signs);
  const epochs = [...view.epochs.values()].toSorted((a, b) => a.epoch - b.epoch);
  const current = view.epochs.get(view.committed);
  const next = epochs.find((one) => one.epoch > view.committed && !hasRefreshFailed(one) && one.staged.size > 0)?.epoch;
  const where = (has: (epoch: ShareEpochState) => boolean): readonly number[] =>
    epochs.filter(has).map(({ epoch }) => epoch);
  const [staged] = current?.staged.values() ?? [];
  return {
    committed: view.committed,
    settled: current !== undefined && next === undefined && isSettled(wallet, view, current),
    ...omitUndefined({ next, kept: findKeptEpochRange(wallet, view), publicKey: staged?.header.commitment[0] }),
    nodes: [...wallet.nodes.keys()].sort().map((node) => ({
      node,
      staged: where((one) => one.staged.has(node)),
      signed: where((one) => one.votes.has(node)),
      acknowledged: where((one) => one.acknowledged.has(node) && !isShareLost(one, node)),
      backedUp: where((one) => one.backups.has(node)),
      confirmed: where((one) => one.confirmed.has(node)),
      retired: where((one) => one.retired.has(node)),
      abandoned: where((one) => one.abandoned.has(node)),
      lost: where((one) => isShareLost(one, node)),
      contradicted: where((one) => one.contradicted.has(node)),
      ...omitUndefined({ evidence: current?.confirmed.get(node) }),
    })),
    advice: [...listKvStoreAnomalyWarnings(wallet, stated, signs), ...listWalletStatusWarnings(wallet, stated)],
  };
}

function isSettled(wallet: Wallet, view: WalletState, current: ShareEpochState): boolean {
  if (findPendingRefreshPhase(wallet, view, current) !== undefined) return false;
  const isBlocked =
    listNodesWithLostShare(wallet, current).length > 0 || listUnconfirmedNodes(wallet, view, current).length > 0;
  return isBlocked || listNodesKeepingPreviousShare(wallet, view, current).length === 0;
}

function findKeptEpochRange(wallet: Wallet, view: WalletState): WalletStatus['kept'] {
  const current = view.epochs.get(view.committed);
  if (current === undefined) return undefined;
  const lastRetired = (node: string): number =>
    Math.max(0, ...[...view.epochs.values()].filter(({ retired }) => retired.has(node)).map(({ epoch }) => epoch));
  const keeping = listNodesKeepingPreviousShare(wallet, view, current);
  if (keeping.length === 0) return undefined;
  return { first: Math.min(...keeping.map(lastRetired)) + 1, last: current.previous };
}

export function listKvStoreAnomalyWarnings(
  wallet: Wallet,
  { epochs, committed }: WalletState,
  signs: NodeKvStoreAnomalies,
): WalletStatusWarning[] {
  const current = epochs.get(committed);
  const unreported = signs.rolledBack.filter((node) => current !== undefined && !isShareLost(current, node));
  return [
    ...unreported.map((node): WalletStatusWarning => {
      const text = `The KV store of ${node} was rolled back or replaced, and may have lost its share of epoch ${committed}. On that node, run: quorate shares refresh ${wallet.name} --node ${node}`;
      return { code: 'store-rolled-back', severity: 'wrong', text };
    }),
    ...signs.unknownSigners.map((node): WalletStatusWarning => {
      const text = `${node}'s signed statements do not match its signing key in quorate.yaml. If that key was edited manually, restore the old key, and use quorate shares replace-key.`;
      return { code: 'unknown-signer', severity: 'wrong', text };
    }),
  ];
}

export function listWalletStatusWarnings(wallet: Wallet, view: WalletState): WalletStatusWarning[] {
  const current = view.epochs.get(view.committed);
  if (current === undefined) return listSplitRefreshWarnings(wallet, view);
  const { epoch } = current;
  const kept = findKeptEpochRange(wallet, view);
  const lost = listNodesWithLostShare(wallet, current);
  const missing = listNodesWithoutBackup(wallet, current).filter((node) => !lost.includes(node));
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
    ...missing.map((node): WalletStatusWarning => {
      const other = current.backups.has(node) ? ' for the custodians in quorate.yaml' : '';
      const text = `${node} has no backup of epoch ${epoch}${other}. On that node, run: quorate shares backup ${wallet.name} --node ${node}`;
      return { code: 'backup-missing', severity: 'wrong', text };
    }),
    ...(kept === undefined ? [] : [buildOldSharesWarning(wallet, view, current, kept)]),
    ...decisions,
    ...listSplitRefreshWarnings(wallet, view),
  ];
}

/** Warns if every node has staged a share but no epoch has all of them: the nodes would wait for each other forever. */
function listSplitRefreshWarnings(wallet: Wallet, { epochs, committed }: WalletState): WalletStatusWarning[] {
  const open = [...epochs.values()].filter(
    (one) => one.epoch > committed && !hasRefreshFailed(one) && one.staged.size > 0,
  );
  const allStaged = [...wallet.nodes.keys()].every((node) => open.some(({ staged }) => staged.has(node)));
  if (!allStaged || open.some(({ staged }) => staged.size === wallet.nodes.size)) return [];
  const numbers = open.map(({ epoch }) => epoch).sort((a, b) => a - b);
  const text = `The nodes stored new shares under different epochs (${numbers.join(' and ')}). Run the refresh again on all nodes, and give quorate shares put the same --run value on each.`;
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
  view: WalletState,
  current: ShareEpochState,
  { first, last }: NonNullable<WalletStatus['kept']>,
): WalletStatusWarning {
  const which =
    first < last
      ? `The old key shares of epochs ${first} to ${last} are still stored, and`
      : `The old key shares of epoch ${last} are still stored, and`;
  const unconfirmed = listUnconfirmedNodes(wallet, view, current);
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
  return { code: 'epoch-kept', severity: 'open', text: `${which} can still reconstruct the key. ${step}` };
}
