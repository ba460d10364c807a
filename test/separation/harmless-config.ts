import { type MadeUpCluster, type MadeUpWorld, ENTRY, rule, WALLET } from './synthetic-cluster.ts';

/** The ceremony login of `ceremonies/init.yaml`, in short: on every cluster, and nobody's way to a share. */
const CEREMONY = [
  rule('sys/rotate/root/*', 'create', 'read', 'update', 'delete'),
  rule('sys/generate-root-token/*', 'create', 'read', 'update', 'delete'),
  rule('auth/token/accessors', 'list', 'sudo'),
  rule('auth/token/revoke-accessor', 'create', 'update', 'sudo'),
  rule('quorate/data/ceremony-lock', 'create', 'read', 'update'),
  rule('sys/storage/raft/snapshot', 'read'),
  rule('sys/policies/acl/*', 'read'),
  rule('sys/auth/*', 'read', 'sudo'),
  rule('sys/seal', 'create', 'update', 'sudo'),
].join('');

type Harmless = (cluster: MadeUpCluster, namespace: string) => void;

/** Rules for somebody who is on every cluster. */
const handed =
  (rules: (at: string) => readonly string[]): Harmless =>
  (cluster, at) => {
    hand(cluster, ...rules(at));
  };

/** What looks like a way to a share and is none. The same people have it on every cluster. */
export const HARMLESS: readonly Harmless[] = [
  handed((at) => [rule(`${at}mpc/*`, 'read', 'list'), rule(`${at}mpc/data/${ENTRY}`, 'deny')]),
  handed((at) => [rule(`${at}mpc/data/${WALLET}/statements`, 'read', 'update')]),
  handed((at) => [rule(`${at}mpc/metadata/*`, 'read', 'list')]),
  handed((at) => [rule(`${at}+/data/${ENTRY}`, 'read'), rule(`${at}mpc/+/${ENTRY}`, 'deny')]),
  handed((at) => [rule(`${at}mpc/data/${WALLET}`, 'read'), rule(`${at}mpc/data/${ENTRY}/x`, 'read')]),
  handed((at) => [rule(`${at}mpc/data/other/*`, 'read', 'update', 'delete')]),
  handed(() => [rule('secret/*', 'create', 'read', 'update', 'delete', 'list')]),
  handed(() => [rule('auth/token/create', 'create', 'update')]),
  // A policy that nobody has, and nobody can take.
  handed((at) => [rule(`${at}sys/policies/acl/draft-*`, 'create', 'update', 'delete')]),
  handed((at) => [
    `path "${at}sys/policies/acl/*" {
      capabilities = ["update"]
      denied_parameters = { "policy" = [] "rules" = [] }
    }\n`,
  ]),
  // The old path takes no patch, and of drafts there is none to patch.
  handed((at) => [rule(`${at}sys/policy/*`, 'patch'), rule(`${at}sys/policies/acl/draft-*`, 'patch')]),
  (cluster) => {
    cluster.role('approle', 'web', [cluster.policy('web', rule('secret/data/web', 'read'))]);
    hand(
      cluster,
      rule('auth/approle/role/web/secret-id', 'update'),
      rule('auth/approle/role/+/secret-id/lookup', 'update'),
    );
  },
  (cluster) => {
    cluster.tokenRole('batch', { allowed: ['default'] });
    hand(cluster, rule('auth/token/create/batch', 'update'));
  },
  (cluster) => {
    // The administrator of a tenant with no share, whose people have many policies.
    const own = Array.from({ length: 40 }, (_, index) => {
      const text = rule(`secret/data/team-${index}/*`, 'read') + rule('auth/token/create', 'update');
      return cluster.policy(`team-${index}`, text, 'tenant/');
    });
    const all = rule('*', 'create', 'read', 'update', 'delete', 'list', 'sudo');
    cluster.person('developer', own, [], 'tenant/');
    cluster.person('tenant-admin', [cluster.policy('admin', all, 'tenant/')], [], 'tenant/');
  },
  // Without sudo these do nothing.
  handed(() => [rule('sys/raw/*', 'read'), rule('sys/remount', 'update'), rule('sys/plugins/catalog/*', 'update')]),
  // The raw endpoint is off.
  handed(() => [rule('sys/raw/*', 'read', 'sudo')]),
  handed((at) => [rule(`${at}mpc/data/${ENTRY}`, 'list', 'create')]),
  // Roles and logins that do not meet.
  handed((at) => [
    rule(`${at}auth/token/roles/x-*`, 'create', 'update'),
    rule(`${at}auth/token/create/y-*`, 'update'),
    rule(`${at}auth/token/create/x-*`, 'read'),
    rule(`${at}sys/auth/team`, 'update', 'sudo'),
    rule(`${at}auth/group/*`, 'create', 'update'),
  ]),
  // Where there is a way to log in, none can be made; and to make one takes sudo.
  handed((at) => [
    rule(`${at}sys/auth/userpass`, 'update', 'sudo'),
    rule(`${at}sys/auth/*`, 'update'),
    rule(`${at}auth/userpass/login/*`, 'update'),
    rule(`${at}auth/team/*`, 'update'),
  ]),
  // Only for who is called so, and nobody is.
  handed((at) => [rule(`${at}mpc/data/{{identity.entity.metadata.wallet}}/envelopes`, 'read')]),
  (cluster, at) => {
    const expired = `path "${at}mpc/data/${ENTRY}" { capabilities = ["read"] expiration = "2026-01-01T00:00:00Z" }\n`;
    hand(cluster, expired);
  },
];

let planted = 0;

/** To somebody who is on every cluster. */
function hand(cluster: MadeUpCluster, ...rules: readonly string[]): void {
  planted += 1;
  const name = cluster.policy(cluster.id(`harmless-${planted}`), rules.join(''));
  cluster.person('everywhere', [name]);
}

/** Puts into a clean world what clean worlds have. */
export function addNoise({ clusters, nodes }: MadeUpWorld, next: () => number): void {
  // What does without another's rules can be given together; what denies cannot, for a deny would hide a fault.
  const kind = HARMLESS[Math.floor(next() * HARMLESS.length)];
  for (const [index, cluster] of clusters.entries()) {
    const namespace = nodes[index]?.namespace ?? '';
    cluster.policy('ceremony', CEREMONY);
    cluster.role('approle', 'ceremony', ['ceremony']);
    kind?.(cluster, namespace);
    // Each region has an administrator of its own, who may do everything there.
    const region = nodes[index]?.name ?? '';
    cluster.policy('admin', rule('*', 'create', 'read', 'update', 'delete', 'list', 'sudo'));
    const admin = cluster.person(`admin-${region}`, next() < 0.5 ? ['admin'] : []);
    cluster.group(`admins-${region}`, ['admin'], [admin]);
    for (let count = Math.floor(next() * 4); count > 0; count -= 1) {
      const name = `app-${count}`;
      cluster.role('jwt', name, [cluster.policy(name, rule(`secret/data/${name}/*`, 'read'))]);
      cluster.token([name, 'default']);
    }
    if (next() < 0.3) cluster.token(['root']);
  }
}
