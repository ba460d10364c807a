import { omitUndefined } from '../../core/omit-undefined.ts';
import type { ExportedTokenMetadata } from '../cluster-policy-export-schema.ts';
import { CAPABILITY_BITS } from '../policy/parse.ts';
import type { WalletTopology } from '../key-share-locations.ts';
import type { PolicyEvaluator } from './policy-evaluator.ts';
import { listEntityLoginTokens } from './tokens-issued-by-roles.ts';
import {
  type IdentityProfile,
  identifyEntity,
  identifyGroupMembers,
  identifyRoleUsers,
  identifyTokenHolder,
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

/** A token, role, user, entity or group that can act on one cluster. */
export interface Principal {
  readonly cluster: string;
  readonly kind: PrincipalKind;
  /** For example `approle node-1` or `token 3v1oBVy4 (userpass-bob)`. */
  readonly name: string;
  readonly credentials: readonly SimulatedVaultToken[];
  readonly whom: IdentityProfile;
  /** The role through which it logs in, if there is exactly one. */
  readonly role?: NamespacedRole;
  /** Advice on restricting the principal, if it is unclear which identities it admits. */
  readonly narrow?: string;
  /** An extra first step for reports, if clients other than the intended one can log in. */
  readonly entry?: string;
  /** Advice on revoking the principal's access, if no policy rule is at fault. */
  readonly fix?: string;
}

/** Lists a cluster's root tokens, and all principals whose policies are relevant or grant sudo. Tokens come first. */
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
          identifyRoleUsers(world, role, true),
        ]),
    ),
  );
  const all = [
    ...listTokenPrincipals(world, byNodes),
    ...world.roles
      .filter(({ kind }) => kind !== 'token')
      .map((role) => buildRolePrincipal(world, evaluator, role, ofNodes.has(role))),
    ...listEntityPrincipals(world, evaluator, ofNodes),
    ...listGroupPrincipals(world),
  ];
  return all.filter(
    (one) =>
      one.kind === 'root' ||
      listPrincipalPolicies(one).some((key) => evaluator.matters(key)) ||
      listSudoPaths(world, one).length > 0,
  );
}

function listPrincipalPolicies({ credentials }: Principal): readonly NamespacedPolicyName[] {
  return [...new Set(credentials.flatMap(({ token, identity }) => [...token, ...identity]))];
}

/** Lists the paths on which a principal's policies grant `sudo`. */
export function listSudoPaths(world: ClusterAccessModel, principal: Principal): readonly string[] {
  return listPrincipalPolicies(principal).flatMap((key) =>
    (world.policies.get(key)?.rules ?? [])
      .filter(({ bits }) => (bits & CAPABILITY_BITS.sudo) !== 0)
      .map(({ namespace, path }) => namespace + path),
  );
}

/**
 * Lists the tokens as principals, merging those with the same policies, origin and entity.
 * @param byNodes the profiles of MPC node logins. Such a token belongs to its node, whatever other names its entity
 * has.
 */
function listTokenPrincipals(
  world: ClusterAccessModel,
  byNodes: ReadonlyMap<string, IdentityProfile>,
): readonly Principal[] {
  const alike = new Map<
    string,
    { readonly credential: SimulatedVaultToken; readonly tokens: ExportedTokenMetadata[] }
  >();
  for (const token of world.export.tokens) {
    const credential = buildTokenCredential(world, token);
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
        (owner === undefined ? identifyTokenHolder(world, first?.accessor ?? '') : identifyEntity(world, owner)),
      fix: `revoke the token: ${getVaultCliName(world.export.flavour)} token revoke -accessor ${first?.accessor ?? 'ACCESSOR'}`,
    };
  });
}

/**
 * Returns undefined for a disabled entity's token, which the server rejects. Exports omit the tokens of deleted
 * entities.
 */
function buildTokenCredential(
  world: ClusterAccessModel,
  token: ExportedTokenMetadata,
): SimulatedVaultToken | undefined {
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

/** Reports whether an MPC node on this cluster logs in with the role. */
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

function buildRolePrincipal(
  world: ClusterAccessModel,
  evaluator: PolicyEvaluator,
  role: NamespacedRole,
  isNode: boolean,
): Principal {
  const { namespace, mount, kind, name, type } = role;
  const where = mount.replace(/\/$/, '');
  const whom = identifyRoleUsers(world, role, isNode);
  const isOpen = type === 'approle' && role.open;
  return {
    cluster: world.export.cluster,
    kind: kind === 'user' ? 'user' : 'role',
    name: `${namespace}${where} ${kind === 'role' || kind === 'user' || kind === 'cert' ? '' : `${kind} `}${name}`,
    // Entities that log in with an MPC node's role are treated as that node.
    credentials: isNode ? evaluator.login(role) : evaluator.logins(role).own,
    whom,
    role,
    ...(isOpen ? { entry: 'logs in with only the role id, which is not secret' } : {}),
    ...(isOpen ? { narrow: `set bind_secret_id=true for ${where} ${name}` } : {}),
    ...(whom.names === undefined && !isOpen
      ? { narrow: `restrict who can log in through ${where} ${name}, or grant its policies to named people instead` }
      : {}),
  };
}

/** Lists the entities as principals, with the tokens that their logins issue. */
function listEntityPrincipals(
  world: ClusterAccessModel,
  evaluator: PolicyEvaluator,
  ofNodes: ReadonlySet<NamespacedRole>,
): readonly Principal[] {
  return world.entities().map((known): Principal => ({
    cluster: world.export.cluster,
    kind: 'entity',
    name: `${known.namespace}entity ${known.entity.name}`,
    credentials: listEntityLoginTokens(world, evaluator, known, ofNodes),
    whom: identifyEntity(world, known),
  }));
}

/** Lists the external groups as principals. The members of internal groups are known, and evaluated as entities. */
function listGroupPrincipals(world: ClusterAccessModel): readonly Principal[] {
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
        whom: identifyGroupMembers(world, group.alias.mountAccessor),
        narrow: `grant the policies of group ${group.name} to named people instead`,
      },
    ];
  });
}
