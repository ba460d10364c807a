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
  describeAllEntityPoliciesRemoval,
  describeSingleEntityPolicyRemoval,
  describeParentGroupRemoval,
  describeGroupPolicyRemoval,
  describeGroupMembershipRemoval,
  describeAllRolePoliciesRemoval,
  describeDefaultPolicyRemoval,
  describeEntityRemoval,
  describeSingleRolePolicyRemoval,
  describeAliasMetadataRemoval,
  describeGroupMetadataRemoval,
  describePolicyDeletion,
  describeDirectoryGroupRemoval,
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
  model: ClusterAccessModel,
  credential: SimulatedVaultToken,
): readonly PolicyAttachmentRoute[] {
  const { role, entity: resolvedEntity } = credential;
  // A bare token cannot log in again, and the server rejects it once its entity is deleted.
  const login =
    role === undefined || resolvedEntity === undefined
      ? []
      : [describeEntityRemoval(role, resolvedEntity.namespace, resolvedEntity.entity)];
  const memberships = listMemberships(model, credential, login);
  const toPolicy = (
    kind: 'token' | 'identity',
    key: NamespacedPolicyName,
    chains: readonly (readonly RemovablePolicyAttachment[])[],
  ): PolicyAttachmentRoute[] =>
    (chains.length === 0 ? [[]] : chains).map((links) => ({
      kind,
      id: key,
      links: [describePolicyDeletion(model, key), ...links],
    }));
  const identityChains = (key: NamespacedPolicyName): readonly (readonly RemovablePolicyAttachment[])[] => [
    ...(resolvedEntity !== undefined &&
    buildNamespacedPolicyNames(resolvedEntity.namespace, resolvedEntity.entity.policies).includes(key)
      ? [
          [
            describeSingleEntityPolicyRemoval(resolvedEntity.namespace, resolvedEntity.entity, key),
            describeAllEntityPoliciesRemoval(resolvedEntity.namespace, resolvedEntity.entity),
            ...login,
          ],
        ]
      : []),
    ...memberships
      .filter(({ namespacedGroup }) =>
        buildNamespacedPolicyNames(namespacedGroup.namespace, namespacedGroup.group.policies).includes(key),
      )
      .map(({ namespacedGroup, links }) => [describeGroupPolicyRemoval(namespacedGroup, key), ...links]),
  ];
  const policies = [
    ...credential.token.flatMap((key) =>
      toPolicy('token', key, role === undefined ? [] : listRoleChains(model, role, key)),
    ),
    ...credential.identity.flatMap((key) => toPolicy('identity', key, identityChains(key))),
  ];
  if (resolvedEntity === undefined) return policies;
  return [
    ...policies,
    { kind: 'entity', id: resolvedEntity.entity.id, links: login },
    ...memberships.map(({ namespacedGroup, links }): PolicyAttachmentRoute => ({
      kind: 'group',
      id: namespacedGroup.group.id,
      links: [...links, describeGroupMetadataRemoval(namespacedGroup)],
    })),
    ...resolvedEntity.entity.aliases.map((alias): PolicyAttachmentRoute => ({
      kind: 'alias',
      id: alias.id,
      links: [describeAliasMetadataRemoval(resolvedEntity.namespace, alias)],
    })),
  ];
}

interface Membership {
  readonly namespacedGroup: NamespacedGroup;
  readonly links: readonly RemovablePolicyAttachment[];
}

/** Lists one membership per chain of groups, so a group that is reached in two ways appears twice. */
function listMemberships(
  model: ClusterAccessModel,
  { entity, group }: SimulatedVaultToken,
  login: readonly RemovablePolicyAttachment[],
): readonly Membership[] {
  const listWithAncestors = (
    namespacedGroup: NamespacedGroup,
    links: readonly RemovablePolicyAttachment[],
    descendants: readonly NamespacedGroup[],
  ): readonly Membership[] => [
    { namespacedGroup, links },
    ...model
      .parentGroups(namespacedGroup.group.id)
      .filter((parent) => parent !== namespacedGroup && !descendants.includes(parent))
      .flatMap((parent) =>
        listWithAncestors(
          parent,
          [describeParentGroupRemoval(namespacedGroup, parent), ...links],
          [...descendants, namespacedGroup],
        ),
      ),
  ];
  const direct = [
    ...(entity === undefined ? [] : model.directGroups(entity.entity.id)),
    ...model.groups.filter((namespacedGroup) => namespacedGroup.group.id === group),
  ];
  return direct.flatMap((namespacedGroup) =>
    listWithAncestors(namespacedGroup, [describeGroupMembershipRemoval(model, namespacedGroup), ...login], []),
  );
}

function listRoleChains(
  model: ClusterAccessModel,
  role: NamespacedRole,
  key: NamespacedPolicyName,
): readonly (readonly RemovablePolicyAttachment[])[] {
  const chainsFrom = (
    source: NamespacedRole,
    links: readonly RemovablePolicyAttachment[],
  ): readonly (readonly RemovablePolicyAttachment[])[] =>
    buildNamespacedPolicyNames(source.namespace, source.policies).includes(key)
      ? [[describeSingleRolePolicyRemoval(source, key), describeAllRolePoliciesRemoval(source), ...links]]
      : [];
  return [
    ...chainsFrom(role, []),
    ...listDirectoryGroups(model, role).flatMap((group) =>
      chainsFrom(group, [describeDirectoryGroupRemoval(role, group)]),
    ),
    ...(key === buildNamespacedPolicyName(role.namespace, 'default') && !role.noDefault
      ? [[describeDefaultPolicyRemoval(role)]]
      : []),
  ];
}
