import { isQuorateError } from '../../core/errors.ts';
import type {
  ExportedEntity,
  ExportedGroup,
  ExportedMount,
  ExportedNamespace,
  ExportedRole,
  ClusterPolicyExport,
} from '../cluster-policy-export-schema.ts';
import type { NamespacedPolicyRule } from '../policy/acl.ts';
import { parseAclPolicy } from '../policy/parse.ts';
import type { PolicyTemplateEntity, PolicyTemplateOptions } from '../policy/template.ts';

/** A policy in its namespace: `team/a/|node-1`. */
export type NamespacedPolicyName = string;

export const buildNamespacedPolicyName = (namespace: string, name: string): NamespacedPolicyName =>
  `${namespace}|${name.trim().toLowerCase()}`;
export const getPolicyNamespace = (key: NamespacedPolicyName): string => key.slice(0, key.indexOf('|'));
export const getPolicyName = (key: NamespacedPolicyName): string => key.slice(key.indexOf('|') + 1);

export interface ParsedPolicy {
  readonly key: NamespacedPolicyName;
  readonly allow: PolicyTemplateOptions;
  /** Without those that had expired when the export was made. */
  readonly rules: readonly NamespacedPolicyRule[];
}

/** Names a rule among all of a cluster. */
export const buildPolicyRuleId = ({ namespace, policy, path, written = path }: NamespacedPolicyRule): string =>
  [namespace, policy, written].join(' ');

export interface NamespacedRole extends ExportedRole {
  readonly namespace: string;
  readonly type: string;
  readonly accessor: string;
}

/** The name by which the server knows everybody who logs in by the role, where that is one name. */
export function getRoleEntityAliasName({ type, kind, name, roleId }: NamespacedRole): string | undefined {
  if (type === 'approle') return roleId;
  return kind === 'user' ? name : undefined;
}

export interface ResolvedEntity {
  readonly entity: ExportedEntity;
  readonly namespace: string;
  /** From the entity itself and all groups that it is in, directly or not. */
  readonly policies: readonly NamespacedPolicyName[];
  readonly template: PolicyTemplateEntity;
}

/** One cluster as its export tells it, looked up from every side. */
export class ClusterAccessModel {
  readonly export: ClusterPolicyExport;
  readonly policies = new Map<NamespacedPolicyName, ParsedPolicy>();
  /** Policies whose text could not be understood. */
  readonly strange: { readonly key: NamespacedPolicyName; readonly why: string }[] = [];
  readonly roles: readonly NamespacedRole[];
  readonly groups: readonly { readonly group: ExportedGroup; readonly namespace: string }[];
  /** Policies that somebody has, or can be given by what stands in the export. */
  readonly held = new Set<NamespacedPolicyName>();
  readonly #entities = new Map<string, ResolvedEntity>();
  readonly #byAccessor = new Map<string, ResolvedEntity[]>();
  readonly #byAlias = new Map<string, ResolvedEntity[]>();
  readonly #namespacesById = new Map<string, string>();
  readonly #mounts = new Map<string, ExportedMount>();
  readonly #rolesAt: ReadonlyMap<string, readonly NamespacedRole[]>;
  readonly #openRolesAt: ReadonlyMap<string, readonly NamespacedRole[]>;
  /** Ids of the groups in which a group is a member. */
  readonly #parents = new Map<string, string[]>();
  /** Ids of the groups that list an entity as a member. */
  readonly #memberships = new Map<string, string[]>();
  readonly #groupsById = new Map<string, { readonly group: ExportedGroup; readonly namespace: string }>();

  /** Policies that are not as the export has them, for a change is tried. */
  readonly changed = new Set<NamespacedPolicyName>();

  /** @param without a rule that is left out, by `buildPolicyRuleId`. */
  constructor(exported: ClusterPolicyExport, without?: string) {
    this.export = exported;
    const { namespaces } = exported;
    for (const one of namespaces) {
      if (one.id !== '') this.#namespacesById.set(one.id, one.path);
      for (const mount of one.auth) this.#mounts.set(mount.accessor, mount);
      this.#readPolicies(one, Date.parse(exported.to), without);
    }
    this.roles = namespaces.flatMap(listNamespacedRoles);
    this.#rolesAt = Map.groupBy(this.roles, ({ accessor }) => accessor);
    const open = this.roles.filter((role) => getRoleEntityAliasName(role) === undefined && role.kind !== 'token');
    this.#openRolesAt = Map.groupBy(open, ({ accessor }) => accessor);
    this.groups = namespaces.flatMap((one) => one.groups.map((group) => ({ group, namespace: one.path })));
    for (const placed of this.groups) {
      this.#groupsById.set(placed.group.id, placed);
      for (const member of placed.group.groups) append(this.#parents, member, placed.group.id);
    }
    this.#readEntities(namespaces);
    this.#collectHeld();
  }

  namespace(path: string): ExportedNamespace | undefined {
    return this.export.namespaces.find((one) => one.path === path);
  }

  namespaceById(id: string): string | undefined {
    return this.#namespacesById.get(id);
  }

  mount(accessor: string): ExportedMount | undefined {
    return this.#mounts.get(accessor);
  }

  /** `approle`, `oidc`; empty for a way to log in that is not there any more. */
  mountType(accessor: string): string {
    return this.#mounts.get(accessor)?.type ?? '';
  }

  /** What hands out policies at a way to log in. */
  rolesAt(accessor: string): readonly NamespacedRole[] {
    return this.#rolesAt.get(accessor) ?? [];
  }

  /** Those of them that let in more than one. */
  openRolesAt(accessor: string): readonly NamespacedRole[] {
    return this.#openRolesAt.get(accessor) ?? [];
  }

  /** By its id, or by that of one that was merged into it. */
  entity(id: string): ResolvedEntity | undefined {
    return this.#entities.get(id);
  }

  entities(): readonly ResolvedEntity[] {
    return [...new Set(this.#entities.values())];
  }

  entitiesAt(accessor: string): readonly ResolvedEntity[] {
    return this.#byAccessor.get(accessor) ?? [];
  }

  /** Those that log in at a mount under that name, in whatever case. */
  entitiesNamed(accessor: string, name: string): readonly ResolvedEntity[] {
    return this.#byAlias.get(`${accessor} ${name.toLowerCase()}`) ?? [];
  }

  /** The policies of a group's members: its own, and those of the groups that it is in. */
  groupPolicies(id: string): readonly NamespacedPolicyName[] {
    return this.#upwards([id]).flatMap(({ group, namespace }) => buildNamespacedPolicyNames(namespace, group.policies));
  }

  directGroups(entityId: string): ClusterAccessModel['groups'] {
    return (this.#memberships.get(entityId) ?? []).flatMap((id) => this.#groupsById.get(id) ?? []);
  }

  parentGroups(groupId: string): ClusterAccessModel['groups'] {
    return (this.#parents.get(groupId) ?? []).flatMap((id) => this.#groupsById.get(id) ?? []);
  }

  #readPolicies({ path, policies }: ExportedNamespace, now: number, without: string | undefined): void {
    for (const { name, text, slashes, wildcards } of policies) {
      const key = buildNamespacedPolicyName(path, name);
      try {
        const all = parseAclPolicy(text, name)
          .filter(({ expires }) => expires === undefined || expires > now)
          .map((rule): NamespacedPolicyRule => ({ ...rule, policy: name, namespace: path, written: rule.path }));
        const rules = without === undefined ? all : all.filter((rule) => buildPolicyRuleId(rule) !== without);
        if (rules.length < all.length) this.changed.add(key);
        this.policies.set(key, { key, allow: { slashes, wildcards }, rules });
      } catch (error) {
        if (!isQuorateError(error, 'document-invalid')) throw error;
        this.strange.push({ key, why: error.message });
      }
    }
  }

  #readEntities(namespaces: readonly ExportedNamespace[]): void {
    for (const { group } of this.groups) for (const id of group.entities) append(this.#memberships, id, group.id);
    for (const { path, entities } of namespaces) {
      for (const entity of entities) {
        const groups = this.#upwards(this.#memberships.get(entity.id) ?? []);
        const policies = [
          ...buildNamespacedPolicyNames(path, entity.policies),
          ...groups.flatMap(({ group, namespace }) => buildNamespacedPolicyNames(namespace, group.policies)),
        ];
        const template = {
          ...entity,
          groups: groups.map(({ group, namespace }) => ({ ...group, namespace })),
        };
        const known = { entity, namespace: path, policies: [...new Set(policies)].sort(), template };
        for (const id of [entity.id, ...entity.merged]) this.#entities.set(id, known);
        for (const { mountAccessor, name } of entity.aliases) {
          append(this.#byAccessor, mountAccessor, known);
          append(this.#byAlias, `${mountAccessor} ${name.toLowerCase()}`, known);
        }
      }
    }
  }

  /** These groups, and all that they are in. */
  #upwards(ids: readonly string[]): readonly { readonly group: ExportedGroup; readonly namespace: string }[] {
    const all = new Set(ids);
    for (const id of all) for (const parent of this.#parents.get(id) ?? []) all.add(parent);
    return [...all].flatMap((id) => this.#groupsById.get(id) ?? []);
  }

  #collectHeld(): void {
    const add = (namespace: string, names: readonly string[]): void => {
      for (const key of buildNamespacedPolicyNames(namespace, names)) this.held.add(key);
    };
    for (const { namespace, policies, identityPolicies } of this.export.tokens) {
      add(namespace, policies);
      add(namespace, identityPolicies);
    }
    // Whoever logs in has it, unless the role says otherwise.
    for (const { path } of this.export.namespaces) add(path, ['default']);
    for (const role of this.roles) {
      add(role.namespace, role.policies);
      add(role.namespace, role.token?.allowed ?? []);
    }
    for (const { group, namespace } of this.groups) add(namespace, group.policies);
    for (const { entity, namespace } of this.entities()) add(namespace, entity.policies);
  }
}

export function buildNamespacedPolicyNames(
  namespace: string,
  names: readonly string[],
): readonly NamespacedPolicyName[] {
  return names.map((name) => buildNamespacedPolicyName(namespace, name));
}

function listNamespacedRoles({ path, auth, roles }: ExportedNamespace): readonly NamespacedRole[] {
  const mounts = new Map(auth.map((mount): [string, ExportedMount] => [mount.path, mount]));
  return roles.map((role) => {
    const mount = mounts.get(role.mount);
    return { ...role, namespace: path, type: mount?.type ?? '', accessor: mount?.accessor ?? '' };
  });
}

function append<V>(map: Map<string, V[]>, key: string, value: V): void {
  const there = map.get(key);
  if (there === undefined) map.set(key, [value]);
  else there.push(value);
}

/** What somebody holds at one moment: a token's own policies, and those of who it belongs to. */
export interface SimulatedVaultToken {
  /** Where the token lives: a token without sudo makes others only there. */
  readonly namespace: string;
  readonly token: readonly NamespacedPolicyName[];
  readonly identity: readonly NamespacedPolicyName[];
  readonly entity?: ResolvedEntity;
  /** The role by which the holder can log in again; none for a bare token. */
  readonly role?: NamespacedRole;
  /** The id of the group that provides the identity policies, for a member without a known entity. */
  readonly group?: string;
  /** It gives its entity whatever name and metadata it likes. */
  readonly isFree?: true;
}
