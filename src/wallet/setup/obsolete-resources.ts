import type { Config, WalletConfig } from '../../config/config.ts';
import { mapConcurrent } from '../../core/map-concurrent.ts';
import { listPath, readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { ResponseFields } from '../../vault/responses/parse.ts';
import {
  type AuthMounts,
  type AuthRole,
  type StaleResource,
  describeStaleRole,
  MAX_CONCURRENT_READS,
  readAuthRoles,
} from '../../vault/setup/stale-resources.ts';
import { getAuthRolePath } from '../../vault/setup/auth-roles.ts';
import { matchesSetupRoleSettings, getManagedMpcNodeAuthRole } from './mpc-node-vault-resources.ts';
import {
  identifyWalletPolicy,
  getNodePolicyName,
  getOperatorPolicyName,
  getAclPolicyPath,
  getWalletPolicyPrefix,
} from './policies.ts';

type NodeConfig = WalletConfig['nodes'][string];

/** A node, and an administrator's session in the node's namespace. */
export interface NodeAdminSession {
  readonly node: string;
  readonly config: NodeConfig;
  readonly session: PeerSession;
  readonly clusterId: string | undefined;
}

/** One namespace of one cluster. */
interface Namespace {
  readonly mounts: AuthMounts;
  /** The selected nodes that are in this namespace. */
  readonly nodes: readonly [NodeAdminSession, ...NodeAdminSession[]];
  /** The names of the nodes that are known to be in another namespace or cluster. */
  readonly elsewhere: readonly string[];
}

export interface ObsoleteNodeResources {
  readonly node: string;
  /** In the order of removal: a role is recognised by its policy, so policies go last. */
  readonly leftovers: readonly StaleResource[];
  /** Roles and policies that give access to the wallet, are not in the file, and are not removed. */
  readonly warnings: readonly string[];
}

const ROLE_METHODS = ['approle', 'cert', 'jwt', 'kubernetes'] as const;

/**
 * Groups nodes by cluster ID and token mount accessor, which is unique to a namespace. Names are not enough: the file
 * and the environment can name one namespace in several ways.
 */
export function groupNodesByNamespace(
  nodes: readonly (NodeAdminSession & { readonly mounts: AuthMounts })[],
): Namespace[] {
  const groups = Map.groupBy(nodes, ({ clusterId, mounts }) =>
    JSON.stringify([clusterId, mounts['token/']?.['accessor']]),
  );
  return [...groups.values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];
    const elsewhere = nodes.filter((one) => one !== first && !others.includes(one)).map(({ node }) => node);
    return [{ mounts: first.mounts, nodes: [first, ...others] as const, elsewhere }];
  });
}

/**
 * Finds the roles and policies that a setup of the wallet created in one namespace and that the file no longer describes.
 * Leftovers of removed, renamed and moved nodes are listed under the namespace's first node. Nodes that were not selected
 * keep their roles and policies.
 * @throws QuorateError `denied`, `server-error`, and as a request does.
 */
export async function findObsoleteNodeResources(
  wallets: Config['wallets'],
  wallet: string,
  namespace: Namespace,
  signal: AbortSignal,
): Promise<ObsoleteNodeResources[]> {
  const { nodes, mounts } = namespace;
  const [first] = nodes;
  const policies = await readWalletPolicies(wallets, wallet, namespace, signal);
  const skipped = managedRolePaths(wallets, nodes);
  const roles = await readAuthRoles(first.session, { mounts, methods: ROLE_METHODS, skipped }, signal);
  const results = nodes.map(({ node }) => ({ node, leftovers: [] as StaleResource[], warnings: [] as string[] }));
  for (const { name, owner, isGenerated } of policies) {
    const result = results.find(({ node }) => node === (owner ?? first).node);
    if (result === undefined) continue;
    const warn = (text: string): void => {
      result.warnings.push(`${result.node}: ${text}`);
    };
    let isInUse = false;
    for (const role of roles.filter((one) => grantsPolicy(one, name))) {
      const isFromSetup = isGenerated && matchesSetupRoleSettings(role.settings);
      // After a rename, a node's manually created role still grants the policy with the old name.
      const candidateNodes = owner === undefined ? nodes : [owner];
      if (candidateNodes.some(({ config }) => logsInWith(config, role.path))) {
        isInUse = true;
      } else if (candidateNodes.some(({ config }) => hasUnknownLogin(config))) {
        isInUse = true;
        if (isFromSetup)
          warn(
            `${role.path} grants the policy ${name}, and was kept because a node without a role in quorate.yaml may log in with it. Delete the role if no node uses it.`,
          );
      } else if (isFromSetup) {
        result.leftovers.push(describeStaleRole(role));
      } else {
        warn(
          `${role.path} grants the policy ${name}, and was kept because quorate did not create it. Delete the role if no node uses it.`,
        );
      }
    }
    if (owner !== undefined) continue;
    if (!isGenerated)
      warn(
        `the policy ${name} belongs to no node in this namespace, and was kept because it was edited manually. Delete it if it is unused.`,
      );
    else if (isInUse)
      warn(
        `the policy ${name} is for a node that is no longer in this namespace, but was kept because a role that a current node may use still grants it. Change that role to grant the node's current policy.`,
      );
    else result.leftovers.push({ path: getAclPolicyPath(name), lines: [] });
  }
  return results;
}

interface WalletPolicy {
  readonly name: string;
  /** The node whose policy this is; undefined if the node is no longer in this namespace. */
  readonly owner: NodeAdminSession | undefined;
  /** False for an obsolete policy that the setup did not write, and for another wallet's policy of the same name. */
  readonly isGenerated: boolean;
}

/** Reads the policies of the selected nodes, and the wallet's policies that no node in this namespace has any longer. */
async function readWalletPolicies(
  wallets: Config['wallets'],
  wallet: string,
  { nodes, elsewhere }: Namespace,
  signal: AbortSignal,
): Promise<WalletPolicy[]> {
  const { session } = nodes[0];
  const configuredPolicies = new Set(
    Object.entries(wallets).flatMap(([name, config]) =>
      Object.keys(config.nodes)
        .filter((node) => name !== wallet || !elsewhere.includes(node))
        .flatMap((node) => [getNodePolicyName(name, node), getOperatorPolicyName(name, node)]),
    ),
  );
  const obsolete = (await session.list(listPath('listAclPolicies'), { signal })).filter(
    (name) => name.startsWith(getWalletPolicyPrefix(wallet)) && !configuredPolicies.has(name),
  );
  const candidates = [
    ...nodes.map((owner) => ({ name: getNodePolicyName(wallet, owner.node), owner })),
    ...obsolete.map((name) => ({ name, owner: undefined })),
  ];
  const policies = await mapConcurrent(
    candidates,
    MAX_CONCURRENT_READS,
    async ({ name, owner }): Promise<WalletPolicy[]> => {
      const response = (await session.read(readPath('readAclPolicy', { name }), { signal })) as ResponseFields | null;
      const identified = identifyWalletPolicy(String(response?.['policy']));
      if (owner === undefined)
        return identified?.wallet === wallet ? [{ name, owner, isGenerated: identified.isGenerated }] : [];
      // A wallet of another quorate.yaml can have a policy of the same name; the roles that grant it are that wallet's.
      const belongsToOtherWallet =
        identified?.isGenerated === true &&
        identified.wallet !== wallet &&
        name.startsWith(getWalletPolicyPrefix(identified.wallet));
      return [{ name, owner, isGenerated: !belongsToOtherWallet }];
    },
  );
  return policies.flat();
}

/**
 * Collects the roles that the setup of any wallet manages in the namespace. Each wallet's setup compares its own roles, so
 * the search skips them all: its number of requests does not grow with the number of wallets.
 */
function managedRolePaths(wallets: Config['wallets'], nodes: readonly NodeAdminSession[]): Set<string> {
  const isInNamespace = ({ cluster, namespace }: NodeConfig): boolean =>
    nodes.some(({ config }) => config.cluster === cluster && config.namespace === namespace);
  return new Set(
    Object.entries(wallets).flatMap(([wallet, config]) =>
      Object.entries(config.nodes).flatMap(([node, nodeConfig]) =>
        isInNamespace(nodeConfig) ? (getManagedMpcNodeAuthRole(wallet, node, nodeConfig)?.path ?? []) : [],
      ),
    ),
  );
}

function grantsPolicy({ settings }: AuthRole, policy: string): boolean {
  const policies = settings['token_policies'];
  return Array.isArray(policies) && policies.includes(policy);
}

/** Checks whether the node's `auth` names a role that the setup does not manage. */
function logsInWith({ auth, role }: NodeConfig, path: string): boolean {
  if (auth?.method !== 'cert' && auth?.method !== 'jwt' && auth?.method !== 'kubernetes') return false;
  // The servers store role names in lower case.
  const rolePath = getAuthRolePath({ method: auth.method, mount: auth.mount, name: auth.role?.toLowerCase() ?? '' });
  // A certificate login without a role name tries every role of the mount.
  return auth.role === undefined ? role === undefined && path.startsWith(rolePath) : path === rolePath;
}

/** Checks whether the node can use any role: its login is given on its command line, or an agent provides its token. */
function hasUnknownLogin({ auth, role }: NodeConfig): boolean {
  return role === undefined && (auth === undefined || auth.method === 'token' || auth.method === 'token-file');
}
