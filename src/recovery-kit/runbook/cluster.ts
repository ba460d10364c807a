import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import { quoteShellWord } from '../../core/shell-quote.ts';
import type { SealStatus } from '../../vault/cluster/peer.ts';
import { SERVER_PRODUCT_NAMES, type ServerProduct } from '../../vault/cluster/server-product.ts';
import type { InstalledCluster } from '../installation.ts';
import { code, plain } from './markdown.ts';

/** The seal statuses of a cluster's reachable peers, by peer name. */
export type PeerSealStatuses = ReadonlyMap<string, SealStatus>;

/** A cluster as the runbook describes it. The running servers take precedence over the newest snapshot's manifest. */
export interface RunbookCluster extends InstalledCluster {
  readonly roster: Roster | undefined;
  readonly statuses: PeerSealStatuses;
  readonly product: ServerProduct | undefined;
  readonly version: string | undefined;
  readonly seal: string | undefined;
  readonly hasAutoUnseal: boolean;
  /** The server's own command-line program. */
  readonly cli: 'bao' | 'vault';
}

export function describeRunbookCluster(
  cluster: InstalledCluster,
  roster: Roster | undefined,
  statuses: PeerSealStatuses = new Map(),
): RunbookCluster {
  const [status] = statuses.values();
  const manifest = cluster.manifests[0]?.manifest;
  const product = status?.flavour ?? manifest?.server;
  const seal = status?.type ?? manifest?.seal;
  return {
    ...cluster,
    roster,
    statuses,
    product,
    // A listener may redact the version.
    version: [status?.version, manifest?.version].find(Boolean),
    seal,
    hasAutoUnseal: (seal ?? roster?.seal ?? 'shamir') !== 'shamir',
    cli: product === 'vault' ? 'vault' : 'bao',
  };
}

export const formatServer = (product: ServerProduct, version = ''): string =>
  `${SERVER_PRODUCT_NAMES[product]} ${plain(version)}`.trimEnd();

/** Formats a quorum: `2 of Alice, Bo, Chris`. */
export function formatQuorum(roster: Roster | undefined): string {
  if (roster === undefined) return 'a threshold of the custodians';
  const unlisted = (roster.unlisted ?? 0) === 0 ? [] : [`${roster.unlisted} unlisted`];
  return `${roster.threshold} of ${[...roster.shares.map(({ holder }) => plain(holder)), ...unlisted].join(', ')}`;
}

export const formatLocation = ({ folder, region }: { folder: string; region?: string | undefined }): string =>
  `${code(folder)}${region === undefined ? '' : ` (region ${code(region)})`}`;

/** Returns the command that saves a snapshot to the cluster's first snapshot folder. */
export const buildSaveCommand = ({ name, config }: RunbookCluster): string =>
  `quorate snapshot save ${quoteShellWord(config.snapshots?.[0]?.folder ?? '../snapshots')} --cluster ${name}`;
