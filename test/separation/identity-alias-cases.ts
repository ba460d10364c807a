import { rule, WALLET } from './synthetic-cluster.ts';
import { give, loose, type Place, reading, type Seed, shares } from './seed.ts';

/** A policy of the root that lets read the share, for a login that is not there yet. */
const reader = ({ cluster, namespace }: Place): string =>
  cluster.policy(cluster.id('reader'), rule(shares(namespace), 'read'));

/** One somebody, who is called otherwise on each cluster or becomes another. */
export const DISGUISES: readonly Seed[] = [
  reading('users of other names that are one entity', 'reads', (at, who) => {
    const login = at.cluster.id(who);
    at.cluster.role('userpass', login, [reader(at)]);
    at.cluster.entity('userpass', login, '', { name: who });
  }),
  {
    ...reading('roles of JWTs that let in one repository among others', 'reads', (at, who) => {
      const bound = { 'claim repository': [at.cluster.id('team'), 'ops'] };
      at.cluster.role('jwt', at.cluster.id(who), [reader(at)], { bound });
    }),
    isNobody: true,
  },
  reading('logins by roles that have nothing in common', 'reads', (at, who) => {
    const { cluster } = at;
    const name = cluster.id('on-call');
    cluster.role('jwt', name, [reader(at)], { bound: { 'claim repository': [name] } });
    cluster.entity('jwt', who, '', { name: who });
    Object.assign(cluster.namespace('').entities.at(-1)?.aliases[0]?.metadata ?? {}, { role: name });
  }),
  ...['alias', 'alias/id/x', 'persona'].map((path) =>
    reading(`aliases of others by ${path}`, `identity/${path.split('/')[0]!}`, (at, who) => {
      at.cluster.person('victim', [], [loose(at)], at.namespace);
      give(at, who, rule(`${at.namespace}identity/${path}`, 'create', 'update'));
    }),
  ),
  reading('metadata of its own that a policy asks for', "changes its entity's name or metadata", (at, who) => {
    const own = `path "identity/entity/id/{{identity.entity.id}}" { capabilities = ["update"] allowed_parameters = { "metadata" = [] } }\n`;
    give(at, who, own, rule(`${at.namespace}mpc/data/{{identity.entity.metadata.wallet}}/*`, 'read'));
  }),
  reading('a name of its own in a part of a path', "changes its entity's name or metadata", (at, who) => {
    const own = `path "identity/entity" { capabilities = ["update"] denied_parameters = { "policies" = [] } }\n`;
    const path = `${at.namespace}mpc/data/${WALLET.slice(0, 3)}{{ identity.entity.name }}/envelopes`;
    give(at, who, own, rule(path, 'read'));
  }),
  reading('a workflow', 'sys/workflows/execute', (at, who) => {
    give(at, who, rule(`${at.namespace}sys/workflows/execute/helpdesk`, 'update'));
  }),
  reading('the text of workflows', 'sys/workflows/manage', (at, who) => {
    give(at, who, rule(`${at.namespace}sys/workflows/manage/*`, 'read'));
  }),
];
