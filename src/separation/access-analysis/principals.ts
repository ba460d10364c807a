import { omitUndefined } from '../../core/omit-undefined.ts';
import type { ExportedTokenMetadata } from '../cluster-policy-export-schema.ts';
import { CAPABILITY_BITS } from '../policy/parse.ts';
import type { WalletTopology } from '../key-share-locations.ts';
import type { PolicyEvaluator } from './policy-evaluator.ts';
import { listEntityLoginTokens } from './tokens-issued-by-roles.ts';
import {
  type IdentityProfile,
  buildEntityIdentityProfile,
  buildGroupIdentityProfile,
  buildRoleIdentityProfile,
  buildTokenIdentityProfile,
} from './identity-matching.ts';
import {
  buildNamespacedPolicyNames,
  getPolicyName,
  type NamespacedRole,
  type NamespacedPolicyName,
  type ClusterAccessModel,
  type SimulatedVaultToken,
} from './cluster-model.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';

type PrincipalKind = 'root' | 'token' | 'role' | 'user' | 'entity' | 'group';

/** Somebody, or something, that can act on one cluster. */
export interface Principal {
  readonly cluster: string;
  readonly kind: PrincipalKind;
  /** `approle node-1`, `token 3v1oBVy4 (userpass-bob)`. */
  readonly name: string;
  readonly credentials: readonly SimulatedVaultToken[];
  readonly whom: IdentityProfile;
  /** By which they log in, where that is one. */
  readonly role?: NamespacedRole;
  /** How to let in fewer, where it is not clear whom it lets in. */
  readonly narrow?: string;
  /** Why anybody gets this far, where that is more than to be who it is for. */
  readonly entry?: string;
  /** How to take away what it has, where no rule of a policy is to blame. */
  readonly fix?: string;
}

/** All that can act on a cluster and whose policies can matter, or that have sudo anywhere; root tokens first. */
export function listPrincipals(
  world: ClusterAccessModel,
  evaluator: PolicyEvaluator,
  topology: WalletTopology,
): readonly Principal[] {
  const ofNodes = new Set(world.roles.filter((role) => isMpcNodeAuthRole(world, topology, role)));
  const byNodes = new Map(
    [...ofNodes].flatMap((role) =>
      evaluator
        .login(role)
        .map(({ namespace, token }) => [
          [namespace, `auth/${role.mount}login`, ...[...token].sort()].join(' '),
          buildRoleIdentityProfile(world, role, true),
        ]),
    ),
  );
  const all = [
    ...tokens(world, byNodes),
    ...world.roles
      .filter(({ kind }) => kind !== 'token')
      .map((role) => rolePrincipal(world, evaluator, role, ofNodes.has(role))),
    ...entities(world, evaluator, ofNodes),
    ...groups(world),
  ];
  return all.filter(
    (one) =>
      one.kind === 'root' ||
      policiesOf(one).some((key) => evaluator.matters(key)) ||
      listSudoPaths(world, one).length > 0,
  );
}

function policiesOf({ credentials }: Principal): readonly NamespacedPolicyName[] {
  return [...new Set(credentials.flatMap(({ token, identity }) => [...token, ...identity]))];
}

/** Where somebody may act as `sudo`: its policies' rules, by path. */
export function listSudoPaths(world: ClusterAccessModel, principal: Principal): readonly string[] {
  return policiesOf(principal).flatMap((key) =>
    (world.policies.get(key)?.rules ?? [])
      .filter(({ bits }) => (bits & CAPABILITY_BITS.sudo) !== 0)
      .map(({ namespace, path }) => namespace + path),
  );
}

/**
 * Tokens that can do the same and come from the same place are one.
 * @param byNodes the logins of nodes: each is that node's own, whatever its entity is called elsewhere.
 */
function tokens(world: ClusterAccessModel, byNodes: ReadonlyMap<string, IdentityProfile>): readonly Principal[] {
  const alike = new Map<
    string,
    { readonly credential: SimulatedVaultToken; readonly tokens: ExportedTokenMetadata[] }
  >();
  for (const token of world.export.tokens) {
    const credential = tokenCredential(world, token);
    if (credential === undefined) continue;
    const { namespace, token: own, identity } = credential;
    const key = [namespace, own.join(), identity.join(), token.path, token.entity ?? ''].join(' ');
    const there = alike.get(key);
    if (there === undefined) alike.set(key, { credential, tokens: [token] });
    else there.tokens.push(token);
  }
  return [...alike.values()].map(({ credential, tokens: some }): Principal => {
    const [first] = some;
    const root = credential.token.some((key) => getPolicyName(key) === 'root');
    const node = byNodes.get([credential.namespace, first?.path, ...credential.token].join(' '));
    const owner = credential.entity;
    const accessor = (first?.accessor ?? '').slice(0, 8);
    const more = some.length > 1 ? ` and ${some.length - 1} more` : '';
    const display = first?.displayName === '' || first?.displayName === 'token' ? '' : ` (${first?.displayName ?? ''})`;
    return {
      cluster: world.export.cluster,
      kind: root ? 'root' : 'token',
      name: `${root ? 'root ' : ''}token ${accessor}${display}${more}`,
      credentials: [credential],
      whom:
        node ??
        (owner === undefined
          ? buildTokenIdentityProfile(world, first?.accessor ?? '')
          : buildEntityIdentityProfile(world, owner)),
      fix: `revoke the token: ${getVaultCliName(world.export.flavour)} token revoke -accessor ${first?.accessor ?? 'ACCESSOR'}`,
    };
  });
}

/** Undefined for a token of an entity that is disabled: the server refuses it. Exports leave out those of deleted ones. */
function tokenCredential(world: ClusterAccessModel, token: ExportedTokenMetadata): SimulatedVaultToken | undefined {
  const own = [...buildNamespacedPolicyNames(token.namespace, token.policies)].sort();
  const entity = token.entity === undefined ? undefined : world.entity(token.entity);
  if (entity?.entity.disabled === true) return undefined;
  const reported = [
    ...buildNamespacedPolicyNames(token.namespace, token.identityPolicies),
    ...Object.entries(token.externalPolicies).flatMap(([id, names]) =>
      buildNamespacedPolicyNames(world.namespaceById(id) ?? id, names),
    ),
  ];
  const identity = [...new Set([...(entity?.policies ?? []), ...reported])].sort();
  return { namespace: token.namespace, token: own, identity, ...omitUndefined({ entity }) };
}

/** Whether it is the login of a node of this cluster. */
export function isMpcNodeAuthRole(
  world: ClusterAccessModel,
  { wallets }: WalletTopology,
  { namespace, mount, name }: NamespacedRole,
): boolean {
  return wallets.some(({ nodes }) =>
    nodes.some(
      ({ cluster, namespace: own, login }) =>
        cluster === world.export.cluster &&
        own === namespace &&
        `${login?.mount ?? ''}/` === mount &&
        login?.role === name,
    ),
  );
}

function rolePrincipal(
  world: ClusterAccessModel,
  evaluator: PolicyEvaluator,
  role: NamespacedRole,
  isNode: boolean,
): Principal {
  const { namespace, mount, kind, name, type } = role;
  const where = mount.replace(/\/$/, '');
  const whom = buildRoleIdentityProfile(world, role, isNode);
  const isOpen = type === 'approle' && role.open;
  return {
    cluster: world.export.cluster,
    kind: kind === 'user' ? 'user' : 'role',
    name: `${namespace}${where} ${kind === 'role' || kind === 'user' || kind === 'cert' ? '' : `${kind} `}${name}`,
    // Those whom the server knows by a login of a node are the node.
    credentials: isNode ? evaluator.login(role) : evaluator.logins(role).own,
    whom,
    role,
    ...(isOpen ? { entry: 'logs in with only the role id, which is not secret' } : {}),
    ...(isOpen ? { narrow: `set bind_secret_id=true for ${where} ${name}` } : {}),
    ...(whom.names === undefined && !isOpen
      ? { narrow: `bind ${where} ${name} to specific subjects, or grant its policies to named people instead` }
      : {}),
  };
}

/** Those whom the server knows, with what their logins give them. */
function entities(
  world: ClusterAccessModel,
  evaluator: PolicyEvaluator,
  ofNodes: ReadonlySet<NamespacedRole>,
): readonly Principal[] {
  return world.entities().map((known): Principal => ({
    cluster: world.export.cluster,
    kind: 'entity',
    name: `${known.namespace}entity ${known.entity.name}`,
    credentials: listEntityLoginTokens(world, evaluator, known, ofNodes),
    whom: buildEntityIdentityProfile(world, known),
  }));
}

/** Groups whose members a directory or an issuer names. Those of other groups are known, and looked at one by one. */
function groups(world: ClusterAccessModel): readonly Principal[] {
  return world.groups.flatMap(({ group, namespace }): readonly Principal[] => {
    if (group.type !== 'external' || group.alias === undefined) return [];
    const identity: readonly NamespacedPolicyName[] = world.groupPolicies(group.id);
    return [
      {
        cluster: world.export.cluster,
        kind: 'group',
        name: `${namespace}group ${group.name} (external)`,
        credentials: [
          { namespace, token: buildNamespacedPolicyNames(namespace, ['default']), identity, group: group.id },
        ],
        whom: buildGroupIdentityProfile(world, group.alias.mountAccessor),
        narrow: `grant the policies of group ${group.name} to named people instead`,
      },
    ];
  });
}
