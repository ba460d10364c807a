import type { ClusterAccessModel } from '../access-analysis/cluster-model.ts';
import type {
  SealCustodians,
  ConfiguredCustodianIdentity,
  WalletTopology,
  NodeShareLocation,
  WalletShareLayout,
} from '../key-share-locations.ts';

/** A group of custodians, any `threshold` of whom can together read one node's share. */
export interface CustodianQuorum {
  readonly node: string;
  /** Seal custodians can generate a root token; backup custodians can decrypt a copy of the backup. */
  readonly kind: 'seal' | 'backup';
  /** The seal's name, or the node's for a backup. Nodes behind one seal have the same source. */
  readonly source: string;
  readonly threshold: number;
  readonly holders: readonly ConfiguredCustodianIdentity[];
}

export function formatSealName({ cluster, namespace }: Pick<SealCustodians, 'cluster' | 'namespace'>): string {
  return namespace === '' ? cluster : `${cluster}/${namespace.replace(/\/$/, '')}`;
}

/** Returns the name of the innermost seal that protects a node's KV store. */
export function findSealForNode(
  { cluster, namespace }: NodeShareLocation,
  models: ReadonlyMap<string, ClusterAccessModel>,
): string {
  const innermost = models
    .get(cluster)
    ?.export.namespaces.findLast(({ path, seal }) => path !== '' && seal !== null && namespace.startsWith(path));
  return formatSealName({ cluster, namespace: innermost?.path ?? '' });
}

/** Lists each node's seal quorum, if its roster is known, and its backup quorum, if it has one. */
export function listCustodianQuorums(
  { nodes }: WalletShareLayout,
  { custodians }: WalletTopology,
  models: ReadonlyMap<string, ClusterAccessModel>,
): readonly CustodianQuorum[] {
  return nodes.flatMap((location): readonly CustodianQuorum[] => {
    const { name: node, backup } = location;
    const source = findSealForNode(location, models);
    const seal = custodians.find((one) => formatSealName(one) === source);
    return [
      ...(seal === undefined
        ? []
        : [{ node, kind: 'seal', source, threshold: seal.threshold, holders: seal.holders } as const]),
      ...(backup === undefined ? [] : [{ node, kind: 'backup', source: node, ...backup } as const]),
    ];
  });
}
