import { isLegacyPolicyExport, type ClusterPolicyExport } from '../cluster-policy-export-schema.ts';
import { formatDuration } from '../../core/duration.ts';
import type { WalletTopology, NodeShareLocation } from '../key-share-locations.ts';
import { certRoleTrustsCa } from './sensitive-endpoints.ts';
import type { ShareSeparationCoverageGap, ShareSeparationReportNote } from './findings.ts';
import type { PrincipalAccess } from './group-principals-by-person.ts';
import { isMpcNodeAuthRole } from './principals.ts';
import { getPolicyName, type ClusterAccessModel } from './cluster-model.ts';
import { formatUtcMinute } from '../../core/text-layout.ts';

/** Lists the information that the proof needs and the exports lack. */
export function findPolicyExportGaps(
  topology: WalletTopology,
  worlds: ReadonlyMap<string, ClusterAccessModel>,
): readonly ShareSeparationCoverageGap[] {
  const nodes = topology.wallets.flatMap((wallet) => wallet.nodes);
  const doubts: ShareSeparationCoverageGap[] = [];
  for (const cluster of new Set(nodes.map((node) => node.cluster))) {
    const world = worlds.get(cluster);
    if (world === undefined) {
      const what = `there is no policy export of ${cluster}, where MPC nodes store their shares`;
      doubts.push({ code: 'export-missing', cluster, what, mend: `quorate separation export --cluster ${cluster}` });
      continue;
    }
    doubts.push(
      ...findClusterMismatch(world, topology.clusterIds?.[cluster]),
      ...findPartialExportGaps(world, topology),
    );
    for (const node of nodes) if (node.cluster === cluster) doubts.push(...findMissingStores(world, node));
  }
  return [...new Map(doubts.map((doubt) => [JSON.stringify(doubt), doubt])).values()];
}

function findClusterMismatch(
  { export: { cluster, clusterId } }: ClusterAccessModel,
  pinned = clusterId,
): readonly ShareSeparationCoverageGap[] {
  if (pinned === clusterId) return [];
  const what = `the policy export of ${cluster} comes from a different cluster, with the id ${clusterId}`;
  return [{ code: 'cluster-mismatch', cluster, what, mend: `Export the cluster with the id ${pinned}.` }];
}

const MAX_CLOCK_SKEW_SECONDS = 300;
const DAY_SECONDS = 86_400;

/**
 * Reports exports that are old or dated in the future, so that a stale file is not mistaken for the current state.
 * @param oldest the maximum age in seconds. Without it, exports older than a day only produce a note.
 */
export function checkPolicyExportAges(
  exports: readonly Pick<ClusterPolicyExport, 'cluster' | 'to'>[],
  now: number,
  oldest?: number,
): { readonly doubts: readonly ShareSeparationCoverageGap[]; readonly notes: readonly ShareSeparationReportNote[] } {
  const found = exports.flatMap(({ cluster, to }): readonly ShareSeparationCoverageGap[] => {
    const age = (now - Date.parse(to)) / 1000;
    if (age >= -MAX_CLOCK_SKEW_SECONDS && age <= (oldest ?? DAY_SECONDS)) return [];
    const time = `${formatUtcMinute(to)} UTC`;
    const what =
      age < 0
        ? `the policy export of ${cluster} is dated ${time}, which is in the future: a clock is wrong`
        : `the policy export of ${cluster} is from ${time}, ${formatDuration(age)} ago: later changes are not included`;
    return [
      {
        code: 'export-old',
        cluster,
        what,
        mend: `Export the cluster again: quorate separation export --cluster ${cluster}`,
      },
    ];
  });
  if (oldest !== undefined) return { doubts: found, notes: [] };
  return { doubts: [], notes: found.map(({ cluster, what }) => ({ code: 'export-old', cluster, what })) };
}

/**
 * Reports trusted CAs and JWT issuers that matter but are not in the export. Format version 1 had no fields for them.
 */
function findMissingTrustData(
  world: ClusterAccessModel,
  topology: WalletTopology,
): readonly ShareSeparationCoverageGap[] {
  const { cluster, namespaces } = world.export;
  const byCertificate = world.roles.some(({ type }) => type === 'cert');
  const hasAuthority = namespaces.some(({ mounts }) => mounts.some(({ type }) => type === 'pki'));
  const isHidden = world.roles.some(
    (role) =>
      ['jwt', 'oidc', 'kubernetes'].includes(role.type) &&
      world.mount(role.accessor)?.trusts === undefined &&
      isMpcNodeAuthRole(world, topology, role),
  );
  const missing = [
    ...(isLegacyPolicyExport(world.export) && byCertificate && hasAuthority
      ? ['which CAs the cert auth method trusts']
      : []),
    ...(isHidden ? ["which JWT issuers the nodes' auth methods trust"] : []),
  ];
  return missing.map((what) => ({
    code: 'export-partial',
    cluster,
    what: `the policy export of ${cluster} does not record ${what}`,
    mend: 'Export the cluster again, with the current policy from quorate separation export --print-policy.',
  }));
}

function findPartialExportGaps(
  world: ClusterAccessModel,
  topology: WalletTopology,
): readonly ShareSeparationCoverageGap[] {
  const { cluster, scope, unread } = world.export;
  const mend =
    'Export the cluster again with a token that has the policy from quorate separation export --print-policy.';
  const whole: readonly ShareSeparationCoverageGap[] =
    scope === ''
      ? []
      : [
          {
            code: 'export-partial',
            cluster,
            what: `the policy export of ${cluster} only covers ${scope}`,
            mend: 'Export the whole cluster.',
          },
        ];
  return [
    ...whole,
    ...findMissingTrustData(world, topology),
    ...unread.map(({ namespace, path, why }): ShareSeparationCoverageGap => ({
      code: 'export-partial',
      cluster,
      what: `${namespace}${path} could not be read: ${why}`,
      mend,
    })),
    ...world.strange.map(({ key, why }): ShareSeparationCoverageGap => ({
      code: 'policy-strange',
      cluster,
      what: `policy ${getPolicyName(key)} is not valid: ${why}`,
      mend: 'Correct the policy, and run quorate separation export again.',
    })),
  ];
}

function findMissingStores(
  world: ClusterAccessModel,
  { name, cluster, namespace, mount }: NodeShareLocation,
): readonly ShareSeparationCoverageGap[] {
  const place = world.namespace(namespace);
  if (place === undefined) {
    const what = `${name} stores its share in ${namespace}, which is not in the policy export of ${cluster}`;
    return [
      {
        code: 'namespace-missing',
        cluster,
        what,
        mend: 'Check the namespace in quorate.yaml, and that the token used for the policy export can read it.',
      },
    ];
  }
  const found = place.mounts.find(({ path }) => path === `${mount}/`);
  if (found?.type === 'kv' && found.options['version'] === '2') return [];
  const what = `${name} stores its share at ${namespace}${mount}/, which is not a KV version 2 mount`;
  return [
    {
      code: 'mount-missing',
      cluster,
      what,
      mend: 'Check the mount in quorate.yaml, or create it with quorate shares setup.',
    },
  ];
}

/**
 * Reports CAs of one cluster that another cluster trusts: the search does not follow certificate issuance across
 * clusters.
 */
export function findCrossClusterCaTrust(
  all: readonly PrincipalAccess[],
  worlds: ReadonlyMap<string, ClusterAccessModel>,
): readonly ShareSeparationCoverageGap[] {
  return all.flatMap(({ principal: { cluster, name, role }, ways }) => {
    if (role?.type !== 'cert' || ways.length === 0) return [];
    const others = [...worlds.values()].filter((world) => world.export.cluster !== cluster);
    return others.flatMap(({ export: { cluster: other, namespaces } }) =>
      namespaces.flatMap(({ path, mounts }) =>
        mounts
          .filter(({ type, signs }) => type === 'pki' && certRoleTrustsCa(role, signs))
          .map((mount): ShareSeparationCoverageGap => ({
            code: 'logins-uncertain',
            cluster,
            what: `${name} may accept certificates issued at ${path}${mount.path} on ${other}`,
            mend: `Configure ${name} to trust only a CA that no other cluster of the wallet uses.`,
          })),
      ),
    );
  });
}
