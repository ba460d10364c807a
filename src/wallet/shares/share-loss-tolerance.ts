import { listCurrentBackups } from './share-retirement-checks.ts';
import { type BackupReport, type ShareEpochState, isShareLost, type Wallet } from './share-version-state.ts';

/** The cluster and region of a node and its KV store. */
export interface MpcNodeLocation {
  readonly node: string;
  readonly cluster: string;
  readonly region: string;
}

/** Whether the wallet could still sign after any single loss of this kind. */
export interface WalletLossTolerance {
  readonly loss: 'disk' | 'hsm' | 'cluster' | 'region';
  readonly survives: 'yes' | 'no' | 'unknown' | 'not applicable';
  readonly reason: string;
}

type Copy = BackupReport['copies'][number];

/** One failure: the nodes that lose their shares, and whether a backup copy survives it (undefined if unknown). */
interface LossEvent {
  readonly nodes: readonly string[];
  readonly outlives: (copy: Copy) => boolean | undefined;
}

const UNVERIFIED_BACKUP_REASONS: Readonly<Record<string, string>> = {
  disk: "has no verified copy outside the file system that holds the node's keys",
  region: 'has no copy that is known to be in another region',
};

/**
 * Assesses which single losses the wallet survives. Counts only backups of the committed epoch that their node has read
 * back, and ignores cluster snapshots.
 */
export function assessLossTolerance(
  wallet: Wallet,
  current: ShareEpochState,
  locations: readonly MpcNodeLocation[],
): WalletLossTolerance[] {
  const usesHsm = (node: string): boolean => wallet.nodes.get(node)?.startsWith('p256:') === true;
  const names = locations.map(({ node }) => node);
  const groupNodesBy = (key: 'cluster' | 'region'): [string, string[]][] =>
    [...Map.groupBy(locations, (location) => location[key])].map(([name, members]) => [
      name,
      members.map(({ node }) => node),
    ]);
  const events: Record<WalletLossTolerance['loss'], readonly LossEvent[]> = {
    // The folder of a node with an HSM holds no key.
    disk: names.map((node) => ({
      nodes: usesHsm(node) ? [] : [node],
      outlives: ({ offDisk }) => offDisk || undefined,
    })),
    hsm: names.filter(usesHsm).map((node) => ({ nodes: [node], outlives: () => true })),
    cluster: groupNodesBy('cluster').map(([, nodes]) => ({ nodes, outlives: () => true })),
    region: groupNodesBy('region').map(([name, nodes]) => ({
      nodes,
      outlives: ({ region, offDisk }) => (region === name ? false : (region !== undefined && offDisk) || undefined),
    })),
  };
  return (['disk', 'hsm', 'cluster', 'region'] as const).map((loss) => {
    const outcomes = events[loss].map((event) => assessEvent(wallet, current, loss, event));
    const worst = ['no', 'unknown'].flatMap((verdict) => outcomes.filter(({ survives }) => survives === verdict));
    const notApplicable: WalletLossTolerance = {
      loss,
      survives: 'not applicable',
      reason: 'no node keeps its keys in an HSM',
    };
    return worst[0] ?? outcomes.find(({ reason }) => reason === RESTORE_REASON) ?? outcomes[0] ?? notApplicable;
  });
}

const RESTORE_REASON = 'by restoring a backup';

function assessEvent(
  wallet: Wallet,
  current: ShareEpochState,
  loss: WalletLossTolerance['loss'],
  event: LossEvent,
): WalletLossTolerance {
  const lostNodes = [...wallet.nodes.keys()]
    .filter((node) => event.nodes.includes(node) || isShareLost(current, node))
    .sort();
  const remainingCount = wallet.nodes.size - lostNodes.length;
  if (remainingCount >= wallet.threshold) return { loss, survives: 'yes', reason: 'enough nodes remain to sign' };
  const listCopies = (node: string): Copy[] =>
    listCurrentBackups(wallet, current, node).flatMap((report) => report.copies);
  const copySurvives = (node: string, copy: Copy): boolean | undefined =>
    loss === 'disk' && !event.nodes.includes(node) ? true : event.outlives(copy);
  const restorableNodes = lostNodes.filter((node) =>
    listCopies(node).some((copy) => copySurvives(node, copy) === true),
  );
  if (remainingCount + restorableNodes.length >= wallet.threshold)
    return { loss, survives: 'yes', reason: RESTORE_REASON };
  const otherLostNodes = lostNodes.filter((node) => !restorableNodes.includes(node));
  const unverifiedNodes = otherLostNodes.filter((node) =>
    listCopies(node).some((copy) => copySurvives(node, copy) === undefined),
  );
  if (remainingCount + restorableNodes.length + unverifiedNodes.length >= wallet.threshold) {
    return {
      loss,
      survives: 'unknown',
      reason: `the backup of ${unverifiedNodes.join(', ')} ${UNVERIFIED_BACKUP_REASONS[loss] ?? ''}`,
    };
  }
  const nodesWithoutBackup = otherLostNodes.filter((node) => listCopies(node).length === 0);
  const reason =
    nodesWithoutBackup.length > 0
      ? `there is no backup of epoch ${current.epoch} for ${nodesWithoutBackup.join(', ')}`
      : `every copy of the backup of ${otherLostNodes.join(', ')} is in the same region`;
  return { loss, survives: 'no', reason };
}

/** Returns a warning if one loss can destroy the wallet: it has no spare node, and not all nodes have backups. */
export function getNoRedundancyWarning(wallet: Wallet): string | undefined {
  const nodesWithoutBackup = [...wallet.nodes.keys()].filter((node) => wallet.backups?.has(node) !== true).sort();
  if (wallet.nodes.size > wallet.threshold || nodesWithoutBackup.length === 0) return undefined;
  return (
    `${wallet.name} needs all its nodes to sign, and has no backup of ${nodesWithoutBackup.join(', ')}: losing one disk, HSM or cluster loses the wallet's key ` +
    'permanently. Give each node a backup in quorate.yaml, or accept the risk with "backup: none" in the wallet.'
  );
}
