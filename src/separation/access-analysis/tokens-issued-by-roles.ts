import { omitUndefined } from '../../core/omit-undefined.ts';
import { createHash } from 'node:crypto';
import type { ExportedEntity } from '../cluster-policy-export-schema.ts';
import { globCovers } from './identity-matching.ts';
import {
  type ResolvedEntity,
  buildNamespacedPolicyNames,
  getRoleEntityAliasName,
  getPolicyName,
  type NamespacedRole,
  type NamespacedPolicyName,
  type ClusterAccessModel,
  type SimulatedVaultToken,
} from './cluster-model.ts';

/** The part of `PolicyEvaluator` that reports which policies are relevant. */
interface PolicyRelevance {
  mayGrantSensitiveAccess(key: NamespacedPolicyName): boolean;
  dependsOnHolder(key: NamespacedPolicyName): boolean;
  filterRelevantPolicies(keys: readonly NamespacedPolicyName[]): readonly NamespacedPolicyName[];
  searchKey(credential: SimulatedVaultToken): string;
}

/** The tokens that a role can issue, by recipient. */
export interface TokensIssuedByRole {
  /** Tokens for the role's own identity, or for an identity that has no entity yet. */
  readonly own: readonly SimulatedVaultToken[];
  /** Tokens for existing entities that the role may admit. */
  readonly known: readonly SimulatedVaultToken[];
}

export function listTokensIssuedByRole(
  model: ClusterAccessModel,
  relevance: PolicyRelevance,
  role: NamespacedRole,
): TokensIssuedByRole {
  const { namespace, accessor } = role;
  const token = rolePolicies(model, role);
  const dependsOnEntity = token.some((key) => relevance.dependsOnHolder(key));
  const tokenFor = (entity: ResolvedEntity): SimulatedVaultToken => ({
    namespace,
    token,
    identity: entity.policies,
    entity,
    role,
  });
  const newEntityToken: SimulatedVaultToken = {
    namespace,
    token,
    identity: [],
    role,
    ...(dependsOnEntity ? { entity: predictEntityFromFirstLogin(role) } : {}),
  };
  const name = getRoleEntityAliasName(role);
  if (name !== undefined) {
    // Every login maps to this one entity, so the entity's deny rules always apply.
    const [existingEntity] = model.entitiesNamed(accessor, name);
    if (existingEntity === undefined) return { own: [newEntityToken], known: [] };
    return { own: existingEntity.entity.disabled ? [] : [tokenFor(existingEntity)], known: [] };
  }
  const known = model
    .entitiesAt(accessor)
    .filter(({ policies }) => dependsOnEntity || policies.some((key) => relevance.mayGrantSensitiveAccess(key)))
    .filter(({ entity }) => !entity.disabled && canUseRole(entity, role));
  return { own: [newEntityToken], known: known.map(tokenFor) };
}

/**
 * Predicts, as far as possible, the entity that the server creates at a first login. Source: OpenBao 2.7's login paths.
 */
export function predictEntityFromFirstLogin(role: NamespacedRole): ResolvedEntity {
  const id = `new-${createHash('sha256').update([role.namespace, role.mount, role.kind, role.name].join(' ')).digest('hex').slice(0, 16)}`;
  const name = getRoleEntityAliasName(role);
  const isUser = role.type === 'userpass';
  const alias = {
    id: `${id}-alias`,
    name: name ?? '',
    mountAccessor: role.accessor,
    metadata: isUser ? {} : { role: role.name, role_name: role.name },
    customMetadata: {},
  };
  const entity = { id, name: id, disabled: false, policies: [], metadata: {}, merged: [] };
  return {
    entity: { ...entity, aliases: [alias] },
    namespace: role.namespace,
    policies: [],
    template: {
      ...entity,
      groups: [],
      aliases: [
        { ...alias, ...(name === undefined ? { anyName: true } : {}), ...(isUser ? {} : { anyMetadata: true }) },
      ],
    },
  };
}

/** Lists the auth method's groups to which a directory user is assigned in Vault. */
export function listDirectoryGroups(model: ClusterAccessModel, role: NamespacedRole): readonly NamespacedRole[] {
  if (role.groups.length === 0) return [];
  return model.rolesAt(role.accessor).filter(({ kind, name }) => kind === 'group' && role.groups.includes(name));
}

function rolePolicies(model: ClusterAccessModel, role: NamespacedRole): readonly NamespacedPolicyName[] {
  const names = [
    ...role.policies,
    ...listDirectoryGroups(model, role).flatMap(({ policies }) => policies),
    ...(role.noDefault ? [] : ['default']),
  ];
  return [...new Set(buildNamespacedPolicyNames(role.namespace, names))].sort();
}

/**
 * Lists the tokens that an entity can get through its aliases. Single-identity roles are evaluated separately.
 * @param skippedRoles roles to skip, because they are evaluated elsewhere.
 */
export function listEntityLoginTokens(
  model: ClusterAccessModel,
  relevance: PolicyRelevance,
  resolved: ResolvedEntity,
  skippedRoles: ReadonlySet<NamespacedRole>,
): readonly SimulatedVaultToken[] {
  const { entity, policies } = resolved;
  if (entity.disabled) return [];
  const hasRelevantPolicy = policies.some((key) => relevance.mayGrantSensitiveAccess(key));
  const tokens = new Map<string, SimulatedVaultToken>();
  for (const { mountAccessor: accessor, name, metadata } of entity.aliases) {
    for (const role of model.openRolesAt(accessor)) {
      if (skippedRoles.has(role) || !canUseRole(entity, role)) continue;
      const token = relevance.filterRelevantPolicies(rolePolicies(model, role));
      // A role's own grants are attributed to the role, and only to the entities that are known to have used it.
      const isUsed = metadata['role'] === role.name;
      if (!isUsed && !hasRelevantPolicy && !token.some((key) => relevance.dependsOnHolder(key))) continue;
      const credential = { namespace: role.namespace, token, identity: policies, entity: resolved, role };
      tokens.set(relevance.searchKey(credential), credential);
    }
    // Without a matching role, the entity may still be able to log in through this auth method.
    if (!hasRelevantPolicy || CLOSED_AUTH_TYPES.has(model.mountType(accessor)) || tokens.size > 0) continue;
    const isListed = model
      .rolesAt(accessor)
      .some((role) => equalsIgnoringCase(getRoleEntityAliasName(role) ?? '', name));
    if (!isListed)
      for (const credential of listTokensWithOnlyIdentityPolicies(resolved))
        tokens.set(relevance.searchKey(credential), credential);
  }
  return [...tokens.values()];
}

/** Auth methods that never reuse an alias name, so an alias without a matching role cannot log in again. */
const CLOSED_AUTH_TYPES = new Set(['approle', 'token']);

/** Returns the entity's token with only its identity policies and `default`; none if the entity is disabled. */
export function listTokensWithOnlyIdentityPolicies(entity: ResolvedEntity): readonly SimulatedVaultToken[] {
  if (entity.entity.disabled) return [];
  const { namespace, policies } = entity;
  return [{ namespace, token: buildNamespacedPolicyNames(namespace, ['default']), identity: policies, entity }];
}

/** Reports whether the entity may be able to log in with the role. Returns true unless that can be ruled out. */
function canUseRole({ aliases }: ExportedEntity, role: NamespacedRole): boolean {
  return aliases.some((alias) => {
    if (alias.mountAccessor !== role.accessor) return false;
    const { bound } = role;
    switch (role.type) {
      case 'approle':
        return role.roleId === undefined || role.roleId === alias.name;
      case 'userpass':
      case 'radius':
        return equalsIgnoringCase(alias.name, role.name);
      case 'ldap':
        return role.kind === 'group' || equalsIgnoringCase(alias.name, role.name);
      case 'jwt':
      case 'oidc': {
        const subject = bound['bound_subject']?.[0];
        return subject === undefined || bound['user_claim']?.[0] !== 'sub' || alias.name === subject;
      }
      case 'kubernetes':
        return (
          isValueAllowed(bound['bound_service_account_names'], alias.metadata['service_account_name']) &&
          // A selector admits namespaces that are not listed.
          (bound['bound_service_account_namespace_selector'] !== undefined ||
            isValueAllowed(bound['bound_service_account_namespaces'], alias.metadata['service_account_namespace']))
        );
      default:
        return true;
    }
  });
}

function equalsIgnoringCase(a: string, b: string): boolean {
  return a.toLowerCase() === b.toLowerCase();
}

function isValueAllowed(allowed: readonly string[] | undefined, value: string | undefined): boolean {
  return allowed === undefined || value === undefined || allowed.some((glob) => globCovers(glob, value));
}

/**
 * Lists the tokens that `creator` can create with a token role. Source: OpenBao 2.7, resolveTokenPolicies and
 * resolveEntityAlias in internal/vault/token_store.go.
 */
export function listTokensIssuedByTokenRole(
  model: ClusterAccessModel,
  role: NamespacedRole,
  creator: SimulatedVaultToken,
): readonly SimulatedVaultToken[] {
  const { namespace, token: rules } = role;
  if (rules === undefined) return [];
  const owner = rules.orphan ? {} : omitUndefined({ entity: creator.entity });
  const identity = rules.orphan ? [] : creator.identity;
  const others = listAssumableEntities(model, rules.aliases, role);
  // The server creates an entity, without policies or groups, for an allowed alias that does not exist yet.
  const hasUnusedAlias = rules.aliases.some(
    (name) => name.includes('*') || model.entitiesNamed(role.accessor, name).length === 0,
  );
  // One token per policy, which escapes the other policies' deny rules.
  return tokenRolePolicies(model, role, creator).flatMap((key): readonly SimulatedVaultToken[] => [
    { namespace, token: [key], identity, ...owner },
    ...(hasUnusedAlias ? [{ namespace, token: [key], identity: [] }] : []),
    ...others.map((entity) => ({ namespace, token: [key], identity: entity.policies, entity })),
  ]);
}

function tokenRolePolicies(
  model: ClusterAccessModel,
  role: NamespacedRole,
  creator: SimulatedVaultToken,
): readonly NamespacedPolicyName[] {
  const exported = model.namespace(role.namespace);
  const existingPolicies = buildNamespacedPolicyNames(role.namespace, exported?.policies.map(({ name }) => name) ?? []);
  // Without policy lists, the token gets a subset of its creator's policies, as with auth/token/create.
  if (!tokenRoleDefinesAllowedPolicies(role)) return creator.namespace === role.namespace ? creator.token : [];
  return existingPolicies.filter((key) => tokenRoleAllowsPolicy(role, getPolicyName(key)));
}

/** Reports whether a token role can issue tokens with this policy, regardless of the creator's policies. */
export function tokenRoleAllowsPolicy(role: NamespacedRole, name: string): boolean {
  const { token } = role;
  if (token === undefined || !tokenRoleDefinesAllowedPolicies(role)) return false;
  const { allowed, allowedGlobs, disallowed, disallowedGlobs } = token;
  if (disallowed.includes(name) || matchesAny(disallowedGlobs, name)) return false;
  return (
    (allowed.length === 0 && allowedGlobs.length === 0) || allowed.includes(name) || matchesAny(allowedGlobs, name)
  );
}

/** Reports whether a token role has a list of allowed or disallowed policies. */
export function tokenRoleDefinesAllowedPolicies({ token }: NamespacedRole): boolean {
  if (token === undefined) return false;
  return [token.allowed, token.allowedGlobs, token.disallowed, token.disallowedGlobs].some((list) => list.length > 0);
}

/** Lists the entities that a token from this role can belong to. */
function listAssumableEntities(
  model: ClusterAccessModel,
  aliases: readonly string[],
  role: NamespacedRole,
): readonly ResolvedEntity[] {
  if (aliases.length === 0) return [];
  return model
    .entitiesAt(role.accessor)
    .filter(({ entity }) =>
      entity.aliases.some(
        (alias) => alias.mountAccessor === role.accessor && matchesAny(aliases, alias.name.toLowerCase()),
      ),
    );
}

/** Matches globs as the server does: `*` matches any text. */
const matchesAny = (globs: readonly string[], text: string): boolean =>
  globs.some((glob) => globCovers(glob.toLowerCase(), text));
