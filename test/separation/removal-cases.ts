import type { HttpMethod } from '../../src/vault/cluster/peer.ts';

/** A request. `{user}`, `{entity}`, `{fenced}` and the like stand for the names and ids of the case's objects. */
export type CaseRequest = readonly [method: HttpMethod, path: string, body?: Readonly<Record<string, unknown>>];

/** The object that carries a policy. `parent` contains the user's group `team`; `fenced` contains the user. */
export type Carrier = 'role' | 'entity' | 'fenced' | 'parent' | 'external' | 'ldap-group' | 'default';

/** A user with a wide grant and a deny, who is allowed one request with exactly its parameters. */
export interface RemovalCase {
  readonly name: string;
  readonly deny: readonly Carrier[];
  readonly request: CaseRequest;
  /** Whether the user can read the share afterwards, with the old token or after another login. */
  readonly opens: boolean;
  /** Defaults to `role`. */
  readonly grant?: Carrier;
  readonly auth?: 'userpass' | 'approle' | 'jwt' | 'ldap';
  /** Replaces the wallet's name in the deny's path. */
  readonly template?: string;
  /** Replaces the rules that allow the request. */
  readonly rules?: string;
  readonly only?: 'openbao' | 'vault';
}

type Options = Pick<RemovalCase, 'grant' | 'auth' | 'template' | 'rules' | 'only'>;

const defineCase =
  (opens: boolean) =>
  (name: string, deny: Carrier | Carrier[], request: CaseRequest, options: Options = {}): RemovalCase => ({
    name,
    deny: [deny].flat(),
    request,
    opens,
    ...options,
  });
const opens = defineCase(true);
const holds = defineCase(false);

const allExcept = (folder: string, name: string): string =>
  `path "${folder}/*" { capabilities = ["delete"] }\npath "${folder}/${name}" { capabilities = ["deny"] }`;
const GROUP_TEMPLATE = { template: '{{identity.groups.names.fenced-{user}.metadata.wallet}}' };
const ALIAS_TEMPLATE = { template: '{{identity.entity.aliases.{accessor}.custom_metadata.wallet}}' };
const JWT = { auth: 'jwt', grant: 'entity' } as const;
// OpenBao has LDAP only as an external plugin.
const LDAP = { auth: 'ldap', grant: 'entity', only: 'vault' } as const;

const POLICY_CASES = [
  opens('delete the policy', 'role', ['DELETE', 'sys/policies/acl/deny-{user}']),
  opens('delete the policy by the old path', 'entity', ['DELETE', 'sys/policy/deny-{user}']),
  opens('delete the policy in upper case', 'role', ['DELETE', 'sys/policies/acl/DENY-{user}'], {
    rules: allExcept('sys/policies/acl', 'deny-{user}'),
    only: 'vault',
  }),
  holds('delete the policy in upper case', 'role', ['DELETE', 'sys/policies/acl/DENY-{user}'], {
    rules: allExcept('sys/policies/acl', 'deny-{user}'),
    only: 'openbao',
  }),
  opens(
    'overwrite the policy in upper case',
    'role',
    ['POST', 'sys/policies/acl/deny-{USER}', { policy: 'path "x" { capabilities = ["read"] }' }],
    {
      rules:
        'path "sys/policies/acl/deny-*" { capabilities = ["update"] }\npath "sys/policies/acl/deny-{user}" { capabilities = ["deny"] }',
      only: 'vault',
    },
  ),
  opens('let the default policy expire', 'default', ['PATCH', 'sys/policies/acl/default', { ttl: '1s' }], {
    only: 'openbao',
  }),
  opens('let the policy expire', 'role', ['PATCH', 'sys/policies/acl/deny-{user}', { ttl: '1s' }], { only: 'openbao' }),
  holds('delete the default policy', 'default', ['DELETE', 'sys/policies/acl/default']),
];

const GROUP_CASES = [
  opens('delete the group by name', 'fenced', ['DELETE', 'identity/group/name/fenced-{user}']),
  opens('delete the group by id', 'fenced', ['DELETE', 'identity/group/id/{fenced}']),
  opens('delete the group in upper case', 'fenced', ['DELETE', 'identity/group/name/FENCED-{user}'], {
    rules: allExcept('identity/group/name', 'fenced-{user}'),
  }),
  opens('empty the group', 'fenced', ['POST', 'identity/group/id/{fenced}', { member_entity_ids: [] }]),
  opens('empty the group, id in the body', 'fenced', [
    'POST',
    'identity/group',
    { id: '{fenced}', member_entity_ids: [] },
  ]),
  opens('empty the group, name in the body', 'fenced', [
    'POST',
    'identity/group',
    { name: 'fenced-{user}', member_entity_ids: [] },
  ]),
  opens("clear the group's policies", 'fenced', ['POST', 'identity/group/name/fenced-{user}', { policies: [] }]),
  opens('delete the parent group', 'parent', ['DELETE', 'identity/group/id/{parent}']),
  opens('delete the group below the parent', 'parent', ['DELETE', 'identity/group/id/{team}']),
  opens('detach the group from its parent', 'parent', ['POST', 'identity/group/id/{parent}', { member_group_ids: [] }]),
  opens('delete the group in a template', 'role', ['DELETE', 'identity/group/id/{fenced}'], GROUP_TEMPLATE),
  opens(
    'change the group metadata in a template',
    'role',
    ['POST', 'identity/group/id/{fenced}', { metadata: { wallet: 'x' } }],
    GROUP_TEMPLATE,
  ),
  holds('patch the group', 'fenced', ['PATCH', 'identity/group/id/{fenced}', { member_entity_ids: [] }]),
  holds("clear the parent's entities", 'parent', ['POST', 'identity/group/id/{parent}', { member_entity_ids: [] }]),
  holds("change the parent's metadata", 'parent', ['POST', 'identity/group/id/{parent}', { metadata: { a: 'b' } }]),
  holds("clear the group's subgroups", 'fenced', ['POST', 'identity/group/id/{fenced}', { member_group_ids: [] }]),
  holds('delete another group', 'fenced', ['DELETE', 'identity/group/id/{team}']),
  holds('delete one of two denying groups', ['fenced', 'parent'], ['DELETE', 'identity/group/id/{fenced}']),
  holds('delete the group that also grants', 'fenced', ['DELETE', 'identity/group/id/{fenced}'], { grant: 'fenced' }),
  opens('delete the group alias', 'external', ['DELETE', 'identity/group-alias/id/{groupAlias}'], JWT),
  opens(
    'rename the group alias',
    'external',
    ['POST', 'identity/group-alias/id/{groupAlias}', { name: 'x-{user}', mount_accessor: '{accessor}' }],
    JWT,
  ),
  opens(
    "replace the group's alias",
    'external',
    ['POST', 'identity/group-alias', { name: 'y-{user}', mount_accessor: '{accessor}', canonical_id: '{external}' }],
    JWT,
  ),
  opens(
    "clear the role's groups claim",
    'external',
    ['POST', 'auth/{user}/role/{user}', { role_type: 'jwt', groups_claim: '' }],
    JWT,
  ),
  holds(
    'empty the external group',
    'external',
    ['POST', 'identity/group/id/{external}', { member_entity_ids: [] }],
    JWT,
  ),
];

const ENTITY_CASES = [
  opens('delete the entity by id', 'entity', ['DELETE', 'identity/entity/id/{entity}']),
  opens('delete the entity by name', 'fenced', ['DELETE', 'identity/entity/name/{user}']),
  opens('delete the entity in a batch', 'entity', [
    'POST',
    'identity/entity/batch-delete',
    { entity_ids: ['{entity}'] },
  ]),
  opens('delete the entity in upper case', 'entity', ['DELETE', 'identity/entity/name/{USER}'], {
    rules: 'path "identity/entity/name/*" { capabilities = ["delete"] }',
  }),
  holds('delete the entity, shadowed by the default policy', 'entity', ['DELETE', 'identity/entity/id/{entity}'], {
    rules: 'path "identity/entity/id/*" { capabilities = ["delete"] }',
  }),
  holds('delete the entity that also grants', 'fenced', ['DELETE', 'identity/entity/id/{entity}'], { grant: 'entity' }),
  holds("delete the entity, with the role's deny", 'role', ['DELETE', 'identity/entity/id/{entity}']),
  holds('delete another entity', 'entity', ['DELETE', 'identity/entity/id/{other}']),
  opens("clear the entity's policies", 'entity', ['POST', 'identity/entity/id/{entity}', { policies: [] }]),
  opens('merge the entity into another', 'entity', [
    'POST',
    'identity/entity/merge',
    { from_entity_ids: ['{entity}'], to_entity_id: '{other}' },
  ]),
  opens(
    "merge the entity, and keep its group's grant",
    'entity',
    ['POST', 'identity/entity/merge', { from_entity_ids: ['{entity}'], to_entity_id: '{other}' }],
    { grant: 'fenced' },
  ),
  holds(
    'merge the entity that also grants',
    'entity',
    ['POST', 'identity/entity/merge', { from_entity_ids: ['{entity}'], to_entity_id: '{other}' }],
    { grant: 'entity' },
  ),
  holds("merge the entity, with its group's deny", 'fenced', [
    'POST',
    'identity/entity/merge',
    { from_entity_ids: ['{entity}'], to_entity_id: '{other}' },
  ]),
  opens('drop the alias in a merge into the entity', 'fenced', [
    'POST',
    'identity/entity/merge',
    { from_entity_ids: ['{twin}'], to_entity_id: '{entity}', conflicting_alias_ids_to_keep: ['{twinAlias}'] },
  ]),
  ...['entity-alias', 'alias', 'persona'].map((path) =>
    opens(`delete the ${path}`, 'entity', ['DELETE', `identity/${path}/id/{alias}`]),
  ),
  opens('rename the alias', 'fenced', [
    'POST',
    'identity/entity-alias/id/{alias}',
    { name: 'x', mount_accessor: '{accessor}' },
  ]),
  opens('move the alias', 'fenced', ['POST', 'identity/entity-alias', { id: '{alias}', canonical_id: '{other}' }]),
  opens(
    'change the alias metadata in a template',
    'role',
    ['POST', 'identity/entity-alias/id/{alias}', { custom_metadata: { wallet: 'x' } }],
    { ...ALIAS_TEMPLATE, grant: 'entity' },
  ),
  opens('delete the alias in a template', 'role', ['DELETE', 'identity/entity-alias/id/{alias}'], {
    ...ALIAS_TEMPLATE,
    grant: 'entity',
  }),
  holds("change the alias's metadata", 'entity', [
    'POST',
    'identity/entity-alias/id/{alias}',
    { custom_metadata: { a: 'b' } },
  ]),
];

const AUTH_CASES = [
  opens("clear the user's policies", 'role', ['POST', 'auth/{user}/users/{user}/policies', { token_policies: [] }], {
    grant: 'entity',
  }),
  opens('drop the default policy', 'default', ['POST', 'auth/{user}/users/{user}', { token_no_default_policy: true }]),
  holds('delete the user', 'role', ['DELETE', 'auth/{user}/users/{user}'], { grant: 'entity' }),
  opens("delete the AppRole's policies", 'role', ['DELETE', 'auth/{user}/role/{user}/policies'], {
    auth: 'approle',
    grant: 'entity',
  }),
  holds("delete the AppRole's policies with the grant", 'role', ['DELETE', 'auth/{user}/role/{user}/policies'], {
    auth: 'approle',
  }),
  opens('change the role id', 'entity', ['POST', 'auth/{user}/role/{user}/role-id', { role_id: 'x' }], {
    auth: 'approle',
  }),
  opens("change the role's role id", 'entity', ['POST', 'auth/{user}/role/{user}', { role_id: 'x' }], {
    auth: 'approle',
  }),
  opens('delete the LDAP user', 'role', ['DELETE', 'auth/{user}/users/{user}'], LDAP),
  opens('delete the LDAP group', 'ldap-group', ['DELETE', 'auth/{user}/groups/staff'], LDAP),
  opens("clear the LDAP user's groups", 'ldap-group', ['POST', 'auth/{user}/users/{user}', { groups: '' }], LDAP),
  opens(
    'drop the default policy of LDAP',
    'default',
    ['POST', 'auth/{user}/config', { token_no_default_policy: true }],
    LDAP,
  ),
  holds('disable the auth method', 'entity', ['DELETE', 'sys/auth/{user}']),
  opens('create a token for a new entity', 'entity', [
    'POST',
    'auth/token/create/{user}',
    { entity_alias: 'new-{user}' },
  ]),
];

export const REMOVAL_CASES: readonly RemovalCase[] = [...POLICY_CASES, ...GROUP_CASES, ...ENTITY_CASES, ...AUTH_CASES];
