import { isDeepStrictEqual } from 'node:util';
import { omitUndefined } from '../../core/omit-undefined.ts';
import type { MpcNode } from './mpc-node-types.ts';
import { publishShareStatusStatement } from './node-state.ts';
import {
  BACKUP_READ_BACK_STATEMENT_FORMAT,
  type BackupReport,
  computeWalletState,
  SHARE_BACKED_UP_STATEMENT_FORMAT,
  type ShareEpochState,
  TRIAL_RESTORE_STATEMENT_FORMAT,
  type TrialRestoreReport,
  type UndatedBackupReport,
  type Wallet,
} from './share-version-state.ts';
import { serialiseNodeStatement } from './sign-and-parse-status-statement.ts';
import { sha256OfText } from './envelope.ts';

/** A node's backup according to its latest report, with the evidence that custodians can decrypt this very backup. */
export interface LatestBackup {
  /** The time of the read-back; undefined if the node has published only undated reports. */
  readonly time: string | undefined;
  /** Never empty. */
  readonly copies: { offDisk: boolean; region?: string }[];
  readonly drills: { custodian: string; time: string }[];
  readonly trial?: { time: string; custodians: string[] };
}

/**
 * Returns a node's backup of an epoch, without the copies that quorate.yaml no longer lists. Does not check any age.
 * @returns undefined if no copy is left, or if the backup was not created for the current custodians.
 */
export function getLatestBackup(wallet: Wallet, epoch: ShareEpochState, node: string): LatestBackup | undefined {
  if (wallet.backups?.has(node) === false) return undefined;
  const latest = epoch.readBacks.get(node);
  // Undated reports have no order, so any of them may be the latest.
  const candidates: readonly Pick<BackupReport, 'manifest' | 'custodians' | 'copies'>[] =
    latest === undefined ? (epoch.backups.get(node) ?? []) : [latest];
  const reports = candidates.filter((one) => isForCurrentCustodians(wallet, node, one));
  const copies = reports
    .flatMap((one) => one.copies)
    .filter(({ listed }) => listed === undefined || wallet.listedCopies?.get(node)?.includes(listed) !== false)
    .map(omitListing);
  if (copies.length === 0) return undefined;
  const trial = epoch.trials.get(node)?.find(({ manifest }) => reports.every((one) => one.manifest === manifest));
  return {
    time: latest?.time,
    copies,
    drills: latest?.drills ?? [],
    ...(trial !== undefined && { trial: { time: trial.time, custodians: trial.custodians } }),
  };
}

/** Reports whether a refresh may rely on the node's backup. Age does not matter: a node rereads before it retires. */
export function hasReportedBackup(wallet: Wallet, epoch: ShareEpochState, node: string): boolean {
  const reports = epoch.backups.get(node) ?? [];
  return !hasUnreadableBackup(epoch, node) && reports.some((one) => isForCurrentCustodians(wallet, node, one));
}

/** Reports whether the node's latest read-back found no copy. */
export function hasUnreadableBackup({ readBacks }: ShareEpochState, node: string): boolean {
  return readBacks.get(node)?.copies.length === 0;
}

function isForCurrentCustodians(
  wallet: Wallet,
  node: string,
  { custodians }: Pick<BackupReport, 'custodians'>,
): boolean {
  return (wallet.backups?.get(node) ?? custodians) === custodians;
}

function omitListing({ offDisk, region }: BackupReport['copies'][number]): UndatedBackupReport['copies'][number] {
  return { offDisk, ...omitUndefined({ region }) };
}

/** Publishes the result of a read-back, which supersedes the node's earlier reports. */
export async function publishBackupReport(wallet: Wallet, node: MpcNode, report: BackupReport): Promise<void> {
  const epoch = computeWalletState(wallet, await node.store.statements()).epochs.get(report.epoch);
  const latest = epoch?.readBacks.get(node.name);
  const undatedReports = epoch?.backups.get(node.name) ?? [];
  // A failure is news only if it withdraws a report. Repeating it would wake every node that watches its store.
  if (report.copies.length === 0 && (latest?.copies ?? undatedReports).length === 0) return;
  const sequence = getNextSequence(latest, report.time);
  await publishShareStatusStatement(
    node,
    'read-back',
    serialiseNodeStatement(BACKUP_READ_BACK_STATEMENT_FORMAT, { ...report, sequence }),
  );
  // The refresh protocol waits for the undated report. It is never pruned within its epoch, so it is not repeated.
  const { commit, manifest, custodians } = report;
  const copies = report.copies.map(omitListing);
  const isPublished = undatedReports.some(
    (one) => one.custodians === custodians && isDeepStrictEqual(one.copies, copies),
  );
  if (manifest === undefined || isPublished) return;
  const undated = { wallet: wallet.name, epoch: report.epoch, commit, manifest, custodians, copies };
  await publishShareStatusStatement(
    node,
    'backed-up',
    serialiseNodeStatement(SHARE_BACKED_UP_STATEMENT_FORMAT, undated),
  );
}

/** Reports that the epoch has a backup, because the node was just restored from it. The location of its copies is unknown. */
export async function publishRestoredBackup(
  wallet: Wallet,
  node: MpcNode,
  { epoch, commit = '', backups }: ShareEpochState,
  custodians: string,
  manifest: string,
): Promise<void> {
  if (backups.has(node.name)) return;
  const report = { wallet: wallet.name, epoch, commit: sha256OfText(commit), manifest, custodians, copies: [] };
  await publishShareStatusStatement(
    node,
    'backed-up',
    serialiseNodeStatement(SHARE_BACKED_UP_STATEMENT_FORMAT, report),
  );
}

/** Publishes a successful trial restore, which supersedes the earlier trials of the same backup. */
export async function publishTrialRestore(
  wallet: Wallet,
  node: MpcNode,
  report: Omit<TrialRestoreReport, 'sequence'>,
): Promise<void> {
  const epoch = computeWalletState(wallet, await node.store.statements()).epochs.get(report.epoch);
  const latest = epoch?.trials.get(node.name)?.find(({ manifest }) => manifest === report.manifest);
  const sequence = getNextSequence(latest, report.time);
  await publishShareStatusStatement(
    node,
    'trial-restore',
    serialiseNodeStatement(TRIAL_RESTORE_STATEMENT_FORMAT, { ...report, sequence }),
  );
}

/** The clock keeps the sequence rising after a store's rollback, and the store does after a clock's. */
function getNextSequence(latest: { readonly sequence: number } | undefined, time: string): number {
  return Math.min(Math.max((latest?.sequence ?? 0) + 1, Date.parse(time)), Number.MAX_SAFE_INTEGER);
}
