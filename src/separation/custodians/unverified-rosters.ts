import type { ShareSeparationCoverageGap } from '../access-analysis/findings.ts';
import type { ClusterAccessModel } from '../access-analysis/cluster-model.ts';
import type { WalletTopology } from '../key-share-locations.ts';
import { findSealForNode, formatSealName } from './quorums.ts';

/** Reports the seals without a roster, and the rosters that do not match their seal. */
export function findUnverifiedRosters(
  { wallets, custodians }: WalletTopology,
  worlds: ReadonlyMap<string, ClusterAccessModel>,
): readonly ShareSeparationCoverageGap[] {
  const doubts: ShareSeparationCoverageGap[] = [];
  const known = new Set(custodians.map(formatSealName));
  for (const seal of new Set(wallets.flatMap(({ nodes }) => nodes.map((node) => findSealForNode(node, worlds))))) {
    if (known.has(seal)) continue;
    const what = `the custodians of ${seal}'s unseal or recovery key shares are unknown`;
    doubts.push({
      code: 'custodians-unknown',
      cluster: seal,
      what,
      mend: "Add the seal's roster (its list of custodians) to quorate.yaml.",
    });
  }
  for (const { cluster, namespace, threshold, clusterId } of custodians) {
    const world = worlds.get(cluster);
    if (world === undefined) continue;
    const seal = namespace === '' ? world.export.seal : world.namespace(namespace)?.seal;
    const other = namespace === '' && clusterId !== undefined && clusterId !== world.export.clusterId;
    if (seal === undefined || seal === null || (seal.threshold === threshold && !other)) continue;
    const what = `the custodian roster of ${cluster}${namespace === '' ? '' : `/${namespace}`} does not match its seal configuration`;
    doubts.push({
      code: 'custodians-mismatch',
      cluster,
      what,
      mend: 'Add the current roster (list of custodians) to quorate.yaml.',
    });
  }
  return doubts;
}
