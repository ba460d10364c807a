import type { SeparationProofGap } from '../access-analysis/findings.ts';
import type { ClusterAccessModel } from '../access-analysis/cluster-model.ts';
import type { WalletTopology } from '../key-share-locations.ts';
import { findSealForNode, formatSealName } from './quorums.ts';

/** Reports the seals without a roster, and the rosters that do not match their seal. */
export function findUnverifiedRosters(
  { wallets, custodians }: WalletTopology,
  models: ReadonlyMap<string, ClusterAccessModel>,
): readonly SeparationProofGap[] {
  const gaps: SeparationProofGap[] = [];
  const sealsWithRoster = new Set(custodians.map(formatSealName));
  for (const seal of new Set(wallets.flatMap(({ nodes }) => nodes.map((node) => findSealForNode(node, models))))) {
    if (sealsWithRoster.has(seal)) continue;
    const what = `the custodians of ${seal}'s unseal or recovery key shares are unknown`;
    gaps.push({
      code: 'custodians-unknown',
      cluster: seal,
      what,
      mend: "Add the seal's roster (its list of custodians) to quorate.yaml.",
    });
  }
  for (const { cluster, namespace, threshold, clusterId } of custodians) {
    const model = models.get(cluster);
    if (model === undefined) continue;
    const seal = namespace === '' ? model.export.seal : model.namespace(namespace)?.seal;
    const isOtherCluster = namespace === '' && clusterId !== undefined && clusterId !== model.export.clusterId;
    if (seal === undefined || seal === null || (seal.threshold === threshold && !isOtherCluster)) continue;
    const what = `the custodian roster of ${cluster}${namespace === '' ? '' : `/${namespace}`} does not match its seal configuration`;
    gaps.push({
      code: 'custodians-mismatch',
      cluster,
      what,
      mend: 'Add the current roster (list of custodians) to quorate.yaml.',
    });
  }
  return gaps;
}
