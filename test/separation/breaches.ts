import { DISGUISES } from './identity-alias-cases.ts';
import { HARMS } from './destructive-cases.ts';
import { ENTRY, rule, WALLET } from './synthetic-cluster.ts';
import { REMOVALS } from './removals.ts';
import { give, loose, reading, readingBy, type Seed, shares, takingBy } from './seed.ts';

export const SEEDS: readonly Seed[] = [
  readingBy('the exact path', 'reads', `mpc/data/${ENTRY}`, 'read'),
  readingBy('a glob', 'reads', 'mpc*', 'read'),
  reading('everything', 'reads', (at, who) => {
    give(at, who, rule('*', 'read'));
  }),
  readingBy('+ for the mount', 'reads', `+/data/${ENTRY}`, 'read'),
  readingBy('+ for the wallet, and a glob', 'reads', `mpc/+/${WALLET}/e*`, 'read'),
  reading('an exact path below a deny', 'reads', (at, who) => {
    give(at, who, rule(`${at.namespace}mpc/*`, 'deny'), rule(shares(at.namespace), 'read'));
  }),
  reading('a longer + below a deny with +', 'reads', (at, who) => {
    give(at, who, rule(`${at.namespace}+/data/${ENTRY}`, 'deny'), rule(`${at.namespace}mpc/+/${ENTRY}`, 'read'));
  }),
  reading('a policy of old words', 'reads', (at, who) => {
    give(at, who, `path "${shares(at.namespace)}" { policy = "read" }\n`);
  }),
  reading('a policy in JSON', 'reads', ({ cluster, namespace }, who) => {
    const text = JSON.stringify({ path: { [`${namespace}mpc/data/*`]: { capabilities: ['read', 'list'] } } });
    cluster.person(who, [cluster.policy(cluster.id('json'), text)]);
  }),
  reading('a policy of the entity', 'reads', ({ cluster, namespace }, who) => {
    cluster.person(who, [], [cluster.policy(cluster.id('own'), rule(shares(namespace), 'read'))]);
  }),
  reading('a group', 'reads', ({ cluster, namespace }, who) => {
    cluster.group(
      cluster.id('team'),
      [cluster.policy(cluster.id('team'), rule(shares(namespace), 'read'))],
      [cluster.person(who)],
    );
  }),
  reading('a nested group', 'reads', ({ cluster, namespace }, who) => {
    const inner = cluster.group(cluster.id('inner'), [], [cluster.person(who)]);
    const middle = cluster.group(cluster.id('middle'), [], [], [inner]);
    cluster.group(
      cluster.id('outer'),
      [cluster.policy(cluster.id('outer'), rule(`${namespace}mpc/*`, 'read'))],
      [],
      [middle],
    );
  }),
  reading('a template', 'reads', ({ cluster, namespace }, who) => {
    cluster.person(who, [
      cluster.policy(
        cluster.id('templated'),
        rule(`${namespace}mpc/data/{{identity.entity.metadata.wallet}}/envelopes`, 'read'),
      ),
    ]);
    Object.assign(cluster.namespace('').entities.find(({ name }) => name === who)?.metadata ?? {}, { wallet: WALLET });
  }),
  readingBy('writing policies', 'sys/policies/acl', 'sys/policies/acl/*', 'create', 'update'),
  readingBy('writing one policy that a node has', 'sys/policies/acl', 'sys/policies/acl/quorate-shares-*', 'update'),
  readingBy('writing policies by the old path', 'sys/policy', 'sys/policy/+', 'update'),
  readingBy('patching policies', 'sys/policies/acl', 'sys/policies/acl/*', 'patch'),
  reading('writing a policy that is not there, and that it has', 'sys/policies/acl/team-x', (at, who) => {
    at.cluster.person(who, ['team-x']);
    give(at, who, rule('sys/policies/acl/team-*', 'create', 'update'));
  }),
  readingBy('writing the default policy', 'sys/policies/acl/default', 'sys/policies/acl/default', 'update'),
  takingBy('tokens with sudo', 'auth/token/create', 'auth/token/create', 'update', 'sudo'),
  takingBy('orphans with sudo', 'auth/token/create', 'auth/token/create*', 'update', 'sudo'),
  reading('a token role', 'auth/token/create/', (at, who) => {
    at.cluster.tokenRole('lender', { allowed: [loose(at)] }, at.namespace);
    give(at, who, rule(`${at.namespace}auth/token/create/lender`, 'update'));
  }),
  reading('a token role with a glob', 'auth/token/create/', (at, who) => {
    loose(at);
    at.cluster.tokenRole('lender', { allowedGlobs: ['loose-*'] }, at.namespace);
    give(at, who, rule(`${at.namespace}auth/token/create/*`, 'create', 'update'));
  }),
  reading('a token role that refuses little', 'auth/token/create/', (at, who) => {
    loose(at);
    at.cluster.tokenRole('lender', { disallowed: ['default'] }, at.namespace);
    give(at, who, rule(`${at.namespace}auth/token/create/lender`, 'update'));
  }),
  reading('writing token roles', 'auth/token/roles', (at, who) => {
    loose(at);
    give(
      at,
      who,
      rule(`${at.namespace}auth/token/roles/x-*`, 'create', 'update'),
      rule(`${at.namespace}auth/token/create/x-*`, 'update'),
    );
  }),
  reading('a token role that is not there', 'auth/token/roles', (at, who) => {
    loose(at);
    give(
      at,
      who,
      rule(`${at.namespace}auth/token/roles/*`, 'create'),
      rule(`${at.namespace}auth/token/create/ci`, 'update'),
    );
  }),
  reading("a token role that another's login may use", 'auth/token/roles', (at, who) => {
    const { cluster, namespace } = at;
    loose(at);
    const user = cluster.policy(cluster.id('user'), rule('auth/token/create/ci', 'update'), namespace);
    cluster.role('approle', 'app', [user], {}, namespace);
    give(
      at,
      who,
      rule(`${namespace}auth/token/roles/ci`, 'create', 'update'),
      rule(`${namespace}auth/approle/role/app/secret-id`, 'update'),
    );
  }),
  reading("a node's secret id", '/secret-id', (at, who) => {
    at.cluster.role('approle', 'spare', [loose(at)], {}, at.namespace);
    give(at, who, rule(`${at.namespace}auth/approle/role/spare/secret-id`, 'update'));
  }),
  reading('secret ids of all', 'secret-id', (at, who) => {
    at.cluster.role('approle', 'spare', [loose(at)], {}, at.namespace);
    give(at, who, rule(`${at.namespace}auth/approle/role/+/custom-secret-id`, 'create', 'update'));
  }),
  takingBy('writing an AppRole', 'auth/approle/role', 'auth/approle/role/*', 'create', 'update'),
  takingBy('the policies of an AppRole', '/policies', 'auth/approle/role/+/policies', 'update'),
  takingBy('writing users', 'auth/userpass/users', 'auth/userpass/users/*', 'create', 'update'),
  reading("another's password", '/password', (at, who) => {
    at.cluster.person('victim', [loose(at)], [], at.namespace);
    give(at, who, rule(`${at.namespace}auth/userpass/users/victim/password`, 'update'));
  }),
  takingBy('roles of JWTs', 'auth/jwt/role', 'auth/jwt/role/ci', 'create', 'update'),
  reading('the issuer of JWTs', 'auth/jwt/config', (at, who) => {
    at.cluster.role('jwt', 'spare', [loose(at)], {}, at.namespace);
    give(at, who, rule(`${at.namespace}auth/jwt/config`, 'update'));
  }),
  takingBy('groups of a directory', 'auth/ldap/groups', 'auth/ldap/groups/*', 'update'),
  takingBy('certificates', 'auth/cert/certs', 'auth/cert/certs/new', 'create'),
  takingBy('roles of Kubernetes', '/role/', 'auth/+/role/+', 'create', 'update'),
  reading('a new way to log in', 'sys/auth', (at, who) => {
    loose(at);
    give(
      at,
      who,
      rule(`${at.namespace}sys/auth/mine`, 'create', 'update', 'sudo'),
      rule(`${at.namespace}auth/mine/*`, 'create', 'update'),
    );
  }),
  reading('a new way to log in below which it writes', 'sys/auth/team', (at, who) => {
    loose(at);
    give(
      at,
      who,
      rule(`${at.namespace}sys/auth/*`, 'create', 'update', 'sudo'),
      rule(`${at.namespace}auth/team/users/bob`, 'create', 'update'),
    );
  }),
  reading("a new way to log in below which another's login writes", 'sys/auth/team', (at, who) => {
    const { cluster, namespace } = at;
    loose(at);
    const user = cluster.policy(cluster.id('user'), rule('auth/team/*', 'create', 'update'), namespace);
    cluster.role('approle', 'app', [user], {}, namespace);
    give(
      at,
      who,
      rule(`${namespace}sys/auth/+`, 'update', 'sudo'),
      rule(`${namespace}auth/approle/role/app/secret-id`, 'update'),
    );
  }),
  reading('writing entities but those of some names', 'identity/entity/name', (at, who) => {
    loose(at);
    give(
      at,
      who,
      rule(`${at.namespace}identity/entity/name/*`, 'create', 'update'),
      ...['quorate-*', 'a*', 'b.*', '_'].map((name) => rule(`${at.namespace}identity/entity/name/${name}`, 'deny')),
    );
  }),
  takingBy('writing entities', 'identity/entity', 'identity/entity/id/*', 'update'),
  takingBy('its own entity', 'identity/entity', 'identity/entity/name/{{identity.entity.name}}', 'update'),
  takingBy('writing groups', 'identity/group', 'identity/group', 'create', 'update'),
  reading('aliases of others', 'identity/entity-alias', (at, who) => {
    at.cluster.person('victim', [], [loose(at)], at.namespace);
    give(at, who, rule(`${at.namespace}identity/entity-alias`, 'create', 'update'));
  }),
  reading('moving mounts', 'sys/remount', (at, who) => {
    give(at, who, rule(`${at.namespace}sys/remount`, 'update', 'sudo'), rule(`${at.namespace}apps/*`, 'read'));
  }),
  reading('raw storage', 'sys/raw', (at, who) => {
    Object.assign(at.cluster.export, { server: null });
    give(at, who, rule('sys/raw/*', 'read', 'sudo'));
  }),
  reading('plugins', 'sys/plugins/catalog', (at, who) => {
    give(at, who, rule('sys/plugins/catalog/*', 'update', 'sudo'));
  }),
  reading('a token without what denies', 'auth/token/create', (at, who) => {
    const { cluster, namespace } = at;
    const both = [rule(`${namespace}mpc/*`, 'read'), rule(shares(namespace), 'deny')].map((text) =>
      cluster.policy(cluster.id('half'), text),
    );
    cluster.person(who, [...both, cluster.policy(cluster.id('maker'), rule('auth/token/create', 'update'))]);
  }),
  reading('deleting what denies', 'deletes', (at, who) => {
    const { cluster, namespace } = at;
    const denier = cluster.policy(cluster.id('denier'), rule(shares(namespace), 'deny'));
    cluster.person(who, [denier]);
    give(at, who, rule(`${namespace}mpc/*`, 'read'), rule(`sys/policies/acl/${denier}`, 'delete'));
  }),
  reading('deleting what denies to another', 'deletes', (at, who) => {
    const { cluster, namespace } = at;
    const denier = cluster.policy(cluster.id('denier'), rule(`mpc/data/${ENTRY}`, 'deny'), namespace);
    const reader = cluster.policy(cluster.id('reader'), rule('mpc/*', 'read'), namespace);
    cluster.role('approle', 'app', [denier, reader], {}, namespace);
    give(
      at,
      who,
      rule(`${namespace}sys/policies/acl/${denier}`, 'delete'),
      rule(`${namespace}auth/approle/role/app/secret-id`, 'update'),
    );
  }),
  reading('deleting all that denies, and not what lets', 'deletes', (at, who) => {
    const { cluster } = at;
    cluster.policy(cluster.id('loose'), rule(shares(at.namespace), 'read'));
    const path = 'auth/token/create';
    const held = [rule(path, 'update'), rule(path, 'sudo'), rule(path, 'deny'), rule(`${path}*`, 'deny')].map((text) =>
      cluster.policy(cluster.id('held'), text),
    );
    cluster.person(who, held);
    give(at, who, ...held.map((name) => rule(`sys/policies/acl/${name}`, 'delete')));
  }),
  ...DISGUISES,
  ...HARMS,
  ...REMOVALS,
];
