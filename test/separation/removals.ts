import { ENTRY, rule } from './synthetic-cluster.ts';
import { give, type Place, reading, type Seed, shares } from './seed.ts';

/** Gives the person a wide grant, and returns a new policy that overrides it for the share. */
function grantAndRestrict(at: Place, who: string, capability = 'deny'): string {
  give(at, who, rule(`${at.namespace}mpc/*`, 'read'));
  return at.cluster.policy(at.cluster.id('restriction'), rule(shares(at.namespace), capability));
}

/** Puts the person into a group that carries the restriction, and returns the group's id, which is also its name. */
function fence(at: Place, who: string, capability?: string): string {
  const { cluster } = at;
  const id = cluster.group('', [grantAndRestrict(at, who, capability)], [cluster.person(who)]);
  cluster.namespace('').groups.at(-1)!.name = id;
  return id;
}

const writeOnly = (path: string, parameter: string): string =>
  `path "${path}" { capabilities = ["update"] allowed_parameters = { "${parameter}" = [] } }\n`;

/** Ways to remove a deny, or a more specific rule, that restricts a grant. */
export const REMOVALS: readonly Seed[] = [
  reading('deleting the group that denies', 'removes the membership', (at, who) => {
    fence(at, who);
    give(at, who, rule('identity/group/name/*', 'delete'));
  }),
  reading('deleting the group with a more specific rule', 'removes the membership', (at, who) => {
    give(at, who, rule(`identity/group/id/${fence(at, who, 'list')}`, 'delete'));
  }),
  reading('leaving the group that denies', 'removes the membership', (at, who) => {
    give(at, who, writeOnly(`identity/group/id/${fence(at, who)}`, 'member_entity_ids'));
  }),
  reading('deleting two groups and a policy that deny', 'removes policy', (at, who) => {
    const policy = grantAndRestrict(at, who);
    at.cluster.person(who, [], [policy]);
    const groups = [fence(at, who), fence(at, who)].map((id) => rule(`identity/group/id/${id}`, 'delete'));
    give(at, who, ...groups, rule(`sys/policies/acl/${policy}`, 'delete'));
  }),
  reading('deleting the parent group that denies', 'from group', (at, who) => {
    const { cluster } = at;
    const team = cluster.group(cluster.id('team'), [], [cluster.person(who)]);
    const parent = cluster.group(cluster.id('parent'), [grantAndRestrict(at, who)], [], [team]);
    give(at, who, rule(`identity/group/id/${parent}`, 'delete'));
  }),
  reading("deleting a group of the share's namespace", 'removes the membership', (at, who) => {
    const { cluster, namespace } = at;
    const id = cluster.id('group');
    const policies = [cluster.policy(cluster.id('deny'), rule(`mpc/data/${ENTRY}`, 'deny'), namespace)];
    const members = { entities: [cluster.person(who)], groups: [] };
    cluster.namespace(namespace).groups.push({ id, name: id, type: 'internal', policies, metadata: {}, ...members });
    give(at, who, rule(`${namespace}mpc/*`, 'read'), rule(`${namespace}identity/group/id/*`, 'delete'));
  }),
  reading('deleting the group that denies the next deletion', 'removes the membership', (at, who) => {
    const { cluster } = at;
    const path = `identity/group/id/${fence(at, who)}`;
    const guard = cluster.policy(cluster.id('guard'), rule(path, 'deny'));
    const first = cluster.group(cluster.id('guard'), [guard], [cluster.person(who)]);
    give(at, who, rule(path, 'delete'), rule(`identity/group/id/${first}`, 'delete'));
  }),
  reading('deleting the group with another login', 'removes the membership', (at, who) => {
    const { cluster } = at;
    cluster.role('ldap', who, [
      cluster.policy(cluster.id('editor'), rule(`identity/group/id/${fence(at, who)}`, 'delete')),
    ]);
  }),
  ...(
    [
      ['identity/entity/batch-delete', 'update'],
      ['identity/entity/id/{{identity.entity.id}}', 'delete'],
      ['identity/entity-alias/id/*', 'delete'],
    ] as const
  ).map(([path, capability]) =>
    reading(`a new entity by ${path}`, 'makes the next login use a new entity', (at, who) => {
      fence(at, who);
      give(at, who, rule(path, capability));
    }),
  ),
];

/** Permissions that edit identities and leave the deny in force. */
export const INEFFECTIVE_REMOVALS: readonly Pick<Seed, 'what' | 'plant'>[] = [
  {
    what: 'deleting one of two groups that deny',
    plant(at, who) {
      fence(at, who);
      give(at, who, rule(`identity/group/id/${fence(at, who)}`, 'delete'));
    },
  },
  {
    what: "deleting the group that denies, in another's hands",
    plant(at, who) {
      give(at, `not-${who}`, rule(`identity/group/id/${fence(at, who)}`, 'delete'));
    },
  },
  {
    what: 'deleting the entity of a token that cannot log in again',
    plant({ cluster, namespace }, who) {
      const deny = cluster.policy('deny', rule(shares(namespace), 'deny'));
      const text = rule(`${namespace}mpc/*`, 'read') + rule('identity/entity/batch-delete', 'update');
      cluster.token([cluster.policy('wide', text)], cluster.entity('token', who, '', { name: who, policies: [deny] }));
    },
  },
  {
    what: 'deleting the groups of another namespace',
    plant(at, who) {
      fence(at, who);
      at.cluster.namespace('elsewhere/');
      give(at, who, rule('elsewhere/identity/group/*', 'delete'));
    },
  },
];
