import { listCurrentBackups } from './refresh-confirmation-checks.ts';
import { type BackupReport, type ShareEpochState, isShareLost, type Wallet } from './share-version-state.ts';

/** Where a node and its store are. */
export interface MpcNodeLocation {
  readonly node: string;
  readonly cluster: string;
  readonly region: string;
}

/** Whether the wallet could still sign after one such loss, whichever node or cluster it hits. */
export interface WalletLossTolerance {
  readonly loss: 'disk' | 'hsm' | 'cluster' | 'region';
  readonly survives: 'yes' | 'no' | 'unknown' | 'not applicable';
  readonly reason: string;
}

type Copy = BackupReport['copies'][number];

/** One event: the nodes that lose their share in it, and whether a copy of a backup outlives it, if that is known. */
interface LossEvent {
  readonly nodes: readonly string[];
  readonly outlives: (copy: Copy) => boolean | undefined;
}

const UNVERIFIED_BACKUP_REASONS: Readonly<Record<string, string>> = {
  disk: 'was only read back from the file system of its keys',
  region: 'has no copy that is known to be in another region',
};

/** Only a backup of the committed epoch counts, and only one that its node has read back. Snapshots are not known here. */
export function assessLossTolerance(
  wallet: Wallet,
  current: ShareEpochState,
  sites: readonly MpcNodeLocation[],
): WalletLossTolerance[] {
  const inHsm = (node: string): boolean => wallet.nodes.get(node)?.startsWith('p256:') === true;
  const names = sites.map(({ node }) => node);
  const groups = (key: 'cluster' | 'region'): [string, string[]][] =>
    [...Map.groupBy(sites, (site) => site[key])].map(([name, members]) => [name, members.map(({ node }) => node)]);
  const events: Record<WalletLossTolerance['loss'], readonly LossEvent[]> = {
    // The folder of a node with an HSM holds no key.
    disk: names.map((node) => ({ nodes: inHsm(node) ? [] : [node], outlives: ({ offDisk }) => offDisk || undefined })),
    hsm: names.filter(inHsm).map((node) => ({ nodes: [node], outlives: () => true })),
    cluster: groups('cluster').map(([, nodes]) => ({ nodes, outlives: () => true })),
    region: groups('region').map(([name, nodes]) => ({
      nodes,
      outlives: ({ region, offDisk }) => (region === name ? false : (region !== undefined && offDisk) || undefined),
    })),
  };
  return (['disk', 'hsm', 'cluster', 'region'] as const).map((loss) => {
    const outcomes = events[loss].map((event) => assessEvent(wallet, current, loss, event));
    const worst = ['no', 'unknown'].flatMap((verdict) => outcomes.filter(({ survives }) => survives === verdict));
    const none: WalletLossTolerance = { loss, survives: 'not applicable', reason: 'no node keeps its keys in an HSM' };
    return worst[0] ?? outcomes.find(({ reason }) => reason === BY_BACKUP) ?? outcomes[0] ?? none;
  });
}

const BY_BACKUP = 'by restoring a backup';

function assessEvent(
  wallet: Wallet,
  current: ShareEpochState,
  loss: WalletLossTolerance['loss'],
  event: LossEvent,
): WalletLossTolerance {
  const gone = [...wallet.nodes.keys()]
    .filter((node) => event.nodes.includes(node) || isShareLost(current, node))
    .sort();
  const left = wallet.nodes.size - gone.length;
  if (left >= wallet.threshold) return { loss, survives: 'yes', reason: 'enough nodes keep their shares' };
  const copies = (node: string): Copy[] => listCurrentBackups(wallet, current, node).flatMap((report) => report.copies);
  const outlives = (node: string, copy: Copy): boolean | undefined =>
    loss === 'disk' && !event.nodes.includes(node) ? true : event.outlives(copy);
  const safe = gone.filter((node) => copies(node).some((copy) => outlives(node, copy) === true));
  if (left + safe.length >= wallet.threshold) return { loss, survives: 'yes', reason: BY_BACKUP };
  const rest = gone.filter((node) => !safe.includes(node));
  const doubtful = rest.filter((node) => copies(node).some((copy) => outlives(node, copy) === undefined));
  if (left + safe.length + doubtful.length >= wallet.threshold) {
    return {
      loss,
      survives: 'unknown',
      reason: `the backup of ${doubtful.join(', ')} ${UNVERIFIED_BACKUP_REASONS[loss] ?? ''}`,
    };
  }
  const bare = rest.filter((node) => copies(node).length === 0);
  const reason =
    bare.length > 0
      ? `there is no backup of epoch ${current.epoch} for ${bare.join(', ')}`
      : `every copy of the backup of ${rest.join(', ')} is in the same region`;
  return { loss, survives: 'no', reason };
}

/** The warning for a wallet that one loss can end; undefined where it has a spare node, or backups of all nodes. */
export function getNoRedundancyWarning(wallet: Wallet): string | undefined {
  const bare = [...wallet.nodes.keys()].filter((node) => wallet.backups?.has(node) !== true).sort();
  if (wallet.nodes.size > wallet.threshold || bare.length === 0) return undefined;
  return (
    `${wallet.name} has no spare node, and no backup of ${bare.join(', ')}: losing one disk, HSM or cluster loses the wallet's key ` +
    'permanently. Give each node a backup in quorate.yaml, or accept the risk with "backup: none" in the wallet.'
  );
}
