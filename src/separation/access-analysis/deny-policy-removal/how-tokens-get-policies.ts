import { listDirectoryGroups } from '../tokens-issued-by-roles.ts';
import {
  type SimulatedVaultToken,
  buildNamespacedPolicyNames,
  type NamespacedRole,
  type NamespacedPolicyName,
  buildNamespacedPolicyName,
  type ClusterAccessModel,
} from '../cluster-model.ts';
import {
  type RemovablePolicyAttachment,
  buildLinkToEntityPolicies,
  buildLinkToOneEntityPolicy,
  buildLinkToParentGroup,
  buildLinkToGroupPolicy,
  buildLinkToGroup,
  buildLinkToRolePolicies,
  buildLinkToDefaultPolicy,
  buildLinkToEntity,
  buildLinkToOneRolePolicy,
  buildLinkToAliasMetadata,
  buildLinkToGroupMetadata,
  buildLinkToPolicy,
  buildLinkToDirectoryGroup,
  type NamespacedGroup,
} from './policy-removal-requests.ts';

/**
 * One chain of links that gives a credential a policy or template value, which is lost once all its routes are broken.
 */
export interface PolicyAttachmentRoute {
  /** `token` and `identity` lead to a policy; the other kinds to values that templated rules read. */
  readonly kind: 'token' | 'identity' | 'entity' | 'group' | 'alias';
  /** A policy key, or the id of the entity, group or alias. */
  readonly id: string;
  readonly links: readonly RemovablePolicyAttachment[];
}

/** Lists the routes to a credential's policies, and to its entity's groups and aliases. */
export function listPolicyAttachmentRoutes(
  world: ClusterAccessModel,
  credential: SimulatedVaultToken,
): readonly PolicyAttachmentRoute[] {
  const { role, entity: known } = credential;
  // A bare token cannot log in again, and the server rejects it once its entity is deleted.
  const login =
    role === undefined || known === undefined ? [] : [buildLinkToEntity(role, known.namespace, known.entity)];
  const memberships = listMemberships(world, credential, login);
  const toPolicy = (
    kind: 'token' | 'identity',
    key: NamespacedPolicyName,
    chains: readonly (readonly RemovablePolicyAttachment[])[],
  ): PolicyAttachmentRoute[] =>
    (chains.length === 0 ? [[]] : chains).map((links) => ({
      kind,
      id: key,
      links: [buildLinkToPolicy(world, key), ...links],
    }));
  const identityChains = (key: NamespacedPolicyName): readonly (readonly RemovablePolicyAttachment[])[] => [
    ...(known !== undefined && buildNamespacedPolicyNames(known.namespace, known.entity.policies).includes(key)
      ? [
          [
            buildLinkToOneEntityPolicy(known.namespace, known.entity, key),
            buildLinkToEntityPolicies(known.namespace, known.entity),
            ...login,
          ],
        ]
      : []),
    ...memberships
      .filter(({ placed }) => buildNamespacedPolicyNames(placed.namespace, placed.group.policies).includes(key))
      .map(({ placed, links }) => [buildLinkToGroupPolicy(placed, key), ...links]),
  ];
  const policies = [
    ...credential.token.flatMap((key) =>
      toPolicy('token', key, role === undefined ? [] : listRoleChains(world, role, key)),
    ),
    ...credential.identity.flatMap((key) => toPolicy('identity', key, identityChains(key))),
  ];
  if (known === undefined) return policies;
  return [
    ...policies,
    { kind: 'entity', id: known.entity.id, links: login },
    ...memberships.map(({ placed, links }): PolicyAttachmentRoute => ({
      kind: 'group',
      id: placed.group.id,
      links: [...links, buildLinkToGroupMetadata(placed)],
    })),
    ...known.entity.aliases.map((alias): PolicyAttachmentRoute => ({
      kind: 'alias',
      id: alias.id,
      links: [buildLinkToAliasMetadata(known.namespace, alias)],
    })),
  ];
}

interface Membership {
  readonly placed: NamespacedGroup;
  readonly links: readonly RemovablePolicyAttachment[];
}

/** Lists one membership per chain of groups, so a group that is reached in two ways appears twice. */
function listMemberships(
  world: ClusterAccessModel,
  { entity, group }: SimulatedVaultToken,
  login: readonly RemovablePolicyAttachment[],
): readonly Membership[] {
  const climb = (
    placed: NamespacedGroup,
    links: readonly RemovablePolicyAttachment[],
    below: readonly NamespacedGroup[],
  ): readonly Membership[] => [
    { placed, links },
    ...world
      .parentGroups(placed.group.id)
      .filter((parent) => parent !== placed && !below.includes(parent))
      .flatMap((parent) => climb(parent, [buildLinkToParentGroup(placed, parent), ...links], [...below, placed])),
  ];
  const direct = [
    ...(entity === undefined ? [] : world.directGroups(entity.entity.id)),
    ...world.groups.filter((placed) => placed.group.id === group),
  ];
  return direct.flatMap((placed) => climb(placed, [buildLinkToGroup(world, placed), ...login], []));
}

function listRoleChains(
  world: ClusterAccessModel,
  role: NamespacedRole,
  key: NamespacedPolicyName,
): readonly (readonly RemovablePolicyAttachment[])[] {
  const chainsFrom = (
    source: NamespacedRole,
    links: readonly RemovablePolicyAttachment[],
  ): readonly (readonly RemovablePolicyAttachment[])[] =>
    buildNamespacedPolicyNames(source.namespace, source.policies).includes(key)
      ? [[buildLinkToOneRolePolicy(source, key), buildLinkToRolePolicies(source), ...links]]
      : [];
  return [
    ...chainsFrom(role, []),
    ...listDirectoryGroups(world, role).flatMap((group) => chainsFrom(group, [buildLinkToDirectoryGroup(role, group)])),
    ...(key === buildNamespacedPolicyName(role.namespace, 'default') && !role.noDefault
      ? [[buildLinkToDefaultPolicy(role)]]
      : []),
  ];
}
