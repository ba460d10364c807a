import { findNewestBackup, type UsableBackup } from '../../../wallet/backup/find-newest-backup.ts';
import { mergeShareStatusStatements } from '../../../wallet/shares/merge-share-status-statements.ts';
import {
  computeWalletState,
  hasRefreshFailed,
  isWalletRetired,
  type PublishedShareStatusStatement,
  verifyStatementAndGetShareEpoch,
  type Wallet,
  type WalletState,
} from '../../../wallet/shares/share-version-state.ts';
import {
  type CollectedShareStatusStatements,
  collectShareStatusStatements,
} from '../../../wallet/shares/sync-share-status-statements.ts';
import type { Obstacle } from './recovery-context.ts';
import type { NodeWallet, ReplacementMachine } from './replacement-machine.ts';

/** A wallet's state according to all readable stores and backups. Needs neither the node's keys nor its login. */
export interface WalletAssessment {
  readonly target: NodeWallet;
  readonly statements: readonly PublishedShareStatusStatement[];
  /** The latest epoch that a store or a manifest proves to be committed; 0 for none. */
  readonly committed: number;
  /** The last epoch for which the lost signing key must stay valid. */
  readonly lastEpoch: number;
  readonly storeErrors: ReadonlyMap<string, Error>;
  /** The nodes whose stores lack the commit record of `committed`. */
  readonly storesBehind: readonly string[];
  readonly unreadableFolders: readonly string[];
  /** The node's backup of `committed`, or the reason why nothing can be restored. */
  readonly source: UsableBackup | Obstacle;
  /** The reason why an epoch after the backup's may exist; undefined if there is evidence against that, or no backup. */
  readonly uncertainty: string | undefined;
}

type BackupSearch = Awaited<ReturnType<typeof findNewestBackup>>;

/** Reads the stores and the backups of a wallet. Changes nothing. */
export async function assessWallet(machine: ReplacementMachine, target: NodeWallet): Promise<WalletAssessment> {
  const { wallet } = target;
  const { node } = machine;
  const stores = await collectShareStatusStatements(wallet, await machine.connectToStores(target));
  const search = await findNewestBackup(wallet, node, target.backupFolders);
  const statements = mergeShareStatusStatements(wallet, stores.statements, search.statements);
  const state = computeWalletState(wallet, statements);
  const { committed } = state;
  const storesBehind = [...stores.lists]
    .filter(([, list]) => computeWalletState(wallet, list).committed < committed)
    .map(([name]) => name)
    .sort();
  const source = chooseSource(target, node, state, search);
  const known = {
    target,
    statements,
    committed,
    lastEpoch: findLastEpoch(wallet, node, statements, committed),
    storeErrors: stores.storeErrors,
    storesBehind,
    unreadableFolders: search.unreadable,
    source,
  };
  return { ...known, uncertainty: 'signed' in source ? findUncertainty(known, node, stores, search) : undefined };
}

/**
 * Returns the last epoch that the node's key signed. The lost machine may be stolen and can still write to its store, so
 * the result is at most one epoch beyond those that are committed or that another node has signed.
 */
function findLastEpoch(
  wallet: Wallet,
  node: string,
  statements: readonly PublishedShareStatusStatement[],
  committed: number,
): number {
  const findLast = (isOwn: boolean): number =>
    statements
      .filter((one) => (one.node === node) === isOwn)
      .reduce((last, one) => Math.max(last, verifyStatementAndGetShareEpoch(wallet, one) ?? 0), 0);
  return Math.min(findLast(true), Math.max(committed, findLast(false)) + 1);
}

function chooseSource(
  { name, nodeConfig, isKeyring }: NodeWallet,
  node: string,
  state: WalletState,
  { newest, rejected, unreadable }: BackupSearch,
): UsableBackup | Obstacle {
  const { committed, epochs } = state;
  if (isWalletRetired(state)) {
    return {
      problem: 'it is retired, so nothing is restored',
      fix: `As an administrator, complete the retirement: quorate shares retire ${name} --finish --lost ${node}`,
    };
  }
  if (epochs.get(committed)?.members.includes(node) === false) {
    return {
      problem: `${node} is not a member of the committed epoch ${committed}, so it has no share to restore`,
      fix: `If ${node} is joining, repeat the resharing. If it has left, run quorate shares reshare ${name} --finish.`,
    };
  }
  const backupEpoch = newest?.signed.manifest.header.epoch;
  if (newest !== undefined && backupEpoch === committed) return newest;
  const again = `quorate node recover --node ${node} --wallet ${name} --backups DIR`;
  const [invalid] = rejected;
  if (invalid !== undefined && invalid.epoch >= committed) {
    return {
      problem: `the backup of epoch ${invalid.epoch} is not usable: ${invalid.problem}`.replace(/\.$/, ''),
      fix: `Then run: ${again}`,
    };
  }
  if (committed === 0) {
    return {
      problem: 'no readable store or backup has a committed epoch',
      fix: `If ${name} was in use, find its latest backup, and run: ${again}`,
    };
  }
  const alternative = isKeyring
    ? 'Without it, the records that were sealed with its newer keys cannot be opened.'
    : `Without it, a threshold of the other nodes must give ${node} a new share in a refresh${newest === undefined ? '' : ', or all nodes must go back: quorate shares restore --go-back'}.`;
  const problem =
    backupEpoch === undefined
      ? `no backup of the committed epoch ${committed} ${nodeConfig.backup === undefined ? 'is configured' : 'was found'}`
      : `the newest backup is stale: it is from epoch ${backupEpoch}, but epoch ${committed} is committed`;
  return {
    problem: [problem, ...unreadable.slice(0, 1)].join('; '),
    fix: `Find the backup of epoch ${committed}, and run: ${again}. ${alternative}`,
  };
}

/** A manifest proves that its epoch was committed, but only a store can show that no later epoch followed. */
function findUncertainty(
  { target: { wallet }, statements, committed, storesBehind }: Omit<WalletAssessment, 'uncertainty'>,
  node: string,
  { lists, storeErrors }: CollectedShareStatusStatements,
  { rejected, unreadable }: BackupSearch,
): string | undefined {
  const [invalid] = rejected;
  if (invalid !== undefined) return `a backup of epoch ${invalid.epoch} exists, but is not valid: ${invalid.problem}`;
  const upToDate = [...lists.keys()].filter((name) => !storesBehind.includes(name));
  if (upToDate.length === 0) return `no readable KV store records epoch ${committed} as committed`;
  const approved = [...computeWalletState(wallet, statements).epochs.values()].find(
    (one) => one.epoch > committed && one.votes.has(node) && !hasRefreshFailed(one),
  );
  if (approved !== undefined && storeErrors.size > 0)
    return `${node} approved epoch ${approved.epoch}, which an unreadable KV store may record as committed`;
  // The node's own store may have been rolled back to the epoch of the only backup that is within reach.
  if (unreadable[0] !== undefined && upToDate.every((name) => name === node))
    return `only its own KV store confirms the epoch, and a backup folder cannot be read: ${unreadable[0]}`;
  return undefined;
}
