import { QuorateError } from '../../core/errors.ts';
import { checkCustodianSeparation } from '../custodians/check-custodian-separation.ts';
import { findUnverifiedRosters } from '../custodians/unverified-rosters.ts';
import type { ClusterPolicyExport } from '../cluster-policy-export-schema.ts';
import type { WalletTopology, WalletShareLayout } from '../key-share-locations.ts';
import { PolicyEvaluator, type CapabilityProbe } from './policy-evaluator.ts';
import { findCrossClusterCaTrust, findPolicyExportGaps } from './policy-export-completeness.ts';
import type {
  ShareSeparationBreach,
  SuggestedFix,
  ShareSeparationCoverageGap,
  ShareSeparationReportNote,
  ShareSeparationProof,
  AccessMatrixRow,
} from './findings.ts';
import { findThresholdBreaches, buildAccessMatrixRow } from './share-threshold-breaches.ts';
import { PrincipalsByPerson, type PersonWithPrincipals, type PrincipalAccess } from './group-principals-by-person.ts';
import { listPrincipals, listSudoPaths } from './principals.ts';
import { AccessPathSearch, type ShareAccessPath } from './access-path-search.ts';
import { indexWhoCanEditPolicies } from './deny-policy-removal/who-can-edit-policies.ts';
import { listSensitiveEndpoints } from './sensitive-endpoints.ts';
import { identifyEntity, identifyPerson } from './identity-matching.ts';
import { ClusterAccessModel } from './cluster-model.ts';

export interface ShareSeparationProofOptions {
  /** Called for every capability query on a set of policies, so that the server's ACL engine can cross-check it. */
  readonly onProbe?: (world: ClusterAccessModel, probe: CapabilityProbe) => void;
  /** Runs the proof as if this fix had been applied. */
  readonly after?: SuggestedFix;
}

/**
 * Combines the policy exports with the shares' locations, and finds every principal that can reach too many shares.
 * Data that could not be read or parsed is reported in `doubts`, which prevent a proof.
 * @throws QuorateError `usage` for two exports of one cluster, or if no wallet is defined.
 */
export function proveShareSeparation(
  topology: WalletTopology,
  exports: readonly ClusterPolicyExport[],
  options: ShareSeparationProofOptions = {},
): ShareSeparationProof {
  if (topology.wallets.length === 0) {
    throw new QuorateError('usage', 'quorate.yaml has no wallet to check', {
      hint: 'Define the wallets and their nodes in quorate.yaml.',
    });
  }
  const { after } = options;
  const worlds = buildClusterModels(exports, after);
  const doubts: ShareSeparationCoverageGap[] = [...findPolicyExportGaps(topology, worlds)];
  const notes: ShareSeparationReportNote[] = [];
  const all: PrincipalAccess[] = [];
  for (const [cluster, world] of worlds) {
    const { onProbe } = options;
    const evaluator = new PolicyEvaluator(
      world,
      listSensitiveEndpoints(world, topology),
      onProbe === undefined
        ? undefined
        : (probe) => {
            onProbe(world, probe);
          },
    );
    // Many principals have equivalent credentials: search once for each distinct set.
    const followed = new Map<string, readonly ShareAccessPath[]>();
    const principals = listPrincipals(world, evaluator, topology).filter(
      ({ name }) => after?.cluster !== cluster || after.principal !== name,
    );
    const findEditors = indexWhoCanEditPolicies(principals, evaluator);
    for (const principal of principals) {
      const credentials = principal.credentials.filter((one) => evaluator.leads(one));
      const editors = findEditors(principal);
      const key = [credentials.map((one) => evaluator.searchKey(one)), editors.map((one) => evaluator.keyOf(one))]
        .map((keys) => keys.sort().join('|'))
        .join('\n');
      const ways = followed.get(key) ?? new AccessPathSearch(world, evaluator, topology).from(credentials, editors);
      followed.set(key, ways);
      all.push({ principal, ways });
    }
    notes.push(
      ...notePrivilegedPrincipals(
        world,
        all.filter((one) => one.principal.cluster === cluster),
      ),
    );
  }
  doubts.push(...findCrossClusterCaTrust(all, worlds));
  const known = [...worlds.values()].flatMap((world) =>
    world.entities().map((entity) => identifyEntity(world, entity)),
  );
  const people = new PrincipalsByPerson(all, [...known, ...(topology.people ?? []).map(identifyPerson)]);
  const judged = topology.wallets.map((wallet) => findThresholdBreaches(wallet, people));
  if (judged.some(({ isWhole }) => !isWhole)) doubts.push(TOO_MANY_COMBINATIONS);
  const found = judged.flatMap(({ breaches: some }) => some);
  const custody = checkCustodianSeparation(topology, worlds, people.each(), known);
  doubts.push(...findUnverifiedRosters(topology, worlds));
  notes.push(...custody.notes);
  const breaches = [
    ...findSharedClusterBreaches(topology, worlds, notes),
    ...found.map(({ breach }) => breach),
    ...custody.breaches,
  ];
  const accused = new Set(found.flatMap(({ person: { parts } }) => parts));
  notes.push(...topology.wallets.flatMap((wallet) => noteAssumedDistinctPeople(wallet, people, accused)));
  for (const { name, threshold, nodes } of topology.wallets) {
    if (threshold < nodes.length) continue;
    notes.push({
      code: 'no-spare',
      what: `${name} has no spare node (its threshold requires every MPC node): destroying one key share can stop the wallet from signing`,
    });
  }
  return {
    breaches,
    doubts,
    notes,
    rows: buildAccessMatrix(
      topology,
      people,
      found.map(({ person }) => person),
    ),
    custodians: custody.custodians,
    smallestSets: custody.smallestSets,
    principals: all.length,
  };
}

/**
 * Notes the people who could reconstruct the key if two of their names belonged to one person, which no export shows.
 */
function noteAssumedDistinctPeople(
  { name, threshold }: WalletShareLayout,
  people: PrincipalsByPerson,
  accused: ReadonlySet<PrincipalAccess>,
): readonly ShareSeparationReportNote[] {
  const readers = people.each().flatMap(({ name: who, parts }) => {
    const own = parts.filter(({ principal: { whom } }) => whom.names !== undefined && whom.kinds.includes('person'));
    const ways = own.flatMap((part) => part.ways).filter(({ node, power }) => node.wallet === name && power === 'read');
    if (ways.length === 0 || parts.some((part) => accused.has(part))) return [];
    return [{ who, nodes: ways.map(({ node }) => node.node) }];
  });
  if (new Set(readers.flatMap(({ nodes }) => nodes)).size < threshold) return [];
  const names = readers.slice(0, MAX_LISTED_READERS).map(({ who }) => who);
  const more = readers.length > MAX_LISTED_READERS ? ` and ${readers.length - MAX_LISTED_READERS} more` : '';
  const what = `${names.join(', ')}${more} are assumed to be different people, because their names differ. If several of these names belong to one person, list them together under "people:" in quorate.yaml`;
  return [{ code: 'names-differ', what }];
}

const MAX_LISTED_READERS = 20;

const TOO_MANY_COMBINATIONS: ShareSeparationCoverageGap = {
  code: 'logins-uncertain',
  cluster: '',
  what: 'cannot check all combinations of identities: too many roles and users could belong to the same person',
  mend: 'Bind roles to specific subjects, so that it is clear who can log in.',
};

function buildClusterModels(
  exports: readonly ClusterPolicyExport[],
  after?: SuggestedFix,
): ReadonlyMap<string, ClusterAccessModel> {
  const worlds = new Map<string, ClusterAccessModel>();
  for (const one of exports) {
    if (worlds.has(one.cluster)) {
      throw new QuorateError('usage', `there are two policy exports of ${one.cluster}`, {
        hint: 'Specify only the latest policy export of each cluster.',
      });
    }
    worlds.set(one.cluster, new ClusterAccessModel(one, after?.cluster === one.cluster ? after.rule : undefined));
  }
  return worlds;
}

function notePrivilegedPrincipals(
  world: ClusterAccessModel,
  all: readonly PrincipalAccess[],
): readonly ShareSeparationReportNote[] {
  const { cluster } = world.export;
  return all.flatMap(({ principal }): readonly ShareSeparationReportNote[] => {
    if (principal.kind === 'root') return [{ code: 'root-token', cluster, what: principal.name }];
    const paths = listSudoPaths(world, principal);
    if (paths.length === 0) return [];
    return [{ code: 'sudo', cluster, what: `${principal.name}: ${[...new Set(paths)].join(', ')}` }];
  });
}

/**
 * Finds nodes of a wallet that share a cluster, and so its root. Clusters are compared by id, as one may have two
 * names.
 */
function findSharedClusterBreaches(
  { wallets }: WalletTopology,
  worlds: ReadonlyMap<string, ClusterAccessModel>,
  notes: ShareSeparationReportNote[],
): readonly ShareSeparationBreach[] {
  return wallets.flatMap(({ name: wallet, nodes, acceptSharedRoot }) => {
    const groups = Map.groupBy(nodes, ({ cluster }) => worlds.get(cluster)?.export.clusterId ?? cluster);
    return [...groups.values()].flatMap((shared): readonly ShareSeparationBreach[] => {
      const [first] = shared;
      if (first === undefined || shared.length < 2) return [];
      const names = shared.map(({ name }) => name).join(' and ');
      const what = `${names} of ${wallet} store their shares on the same cluster, where a root token can read them all`;
      if (acceptSharedRoot) {
        notes.push({ code: 'shared-root-accepted', cluster: first.cluster, what });
        return [];
      }
      const refs = shared.map(({ name }) => ({ wallet, node: name }));
      const mend = 'Give each MPC node its own cluster, or set accept-shared-root: true.';
      return [{ code: 'shared-cluster', wallet, who: `root of ${first.cluster}`, what, nodes: refs, ways: [], mend }];
    });
  });
}

function buildAccessMatrix(
  { wallets }: WalletTopology,
  people: PrincipalsByPerson,
  guilty: readonly PersonWithPrincipals[],
): readonly AccessMatrixRow[] {
  const shown = new Map(guilty.map((person) => [person.name, person]));
  const accused = new Set(guilty.flatMap(({ parts }) => parts));
  const others = people.each().filter(({ parts }) => !parts.every((part) => accused.has(part)));
  const rows = [
    ...[...shown.values()].map((person) => buildAccessMatrixRow(wallets, person, true)),
    ...others.map((person) => buildAccessMatrixRow(wallets, person, false)),
  ];
  return rows.sort(
    (a, b) => Number(b.breach) - Number(a.breach) || b.reach.length - a.reach.length || (a.who < b.who ? -1 : 1),
  );
}
