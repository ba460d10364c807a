import { SEEDS } from './breaches.ts';
import { type MadeUpCluster, ENTRY, rule } from './synthetic-cluster.ts';
import { HARMLESS } from './harmless-config.ts';
import { INEFFECTIVE_REMOVALS } from './removals.ts';
import { loose, type Place } from './seed.ts';

/** A change of a clean set-up at a place where somebody has nothing yet, who reads the share of another. */
export interface Change {
  readonly what: string;
  readonly make: (places: readonly [Place, Place], who: string, next: () => number) => void;
}

const pick = <T>(items: readonly T[], next: () => number): T => items[Math.floor(next() * items.length)]!;

/** A rule that lets read the share, by whatever path and with whatever else. */
function readingRule({ namespace }: Place, next: () => number): string {
  const parts = `mpc/data/${ENTRY}`.split('/').map((part) => (next() < 0.3 ? '+' : part));
  const cut = Math.floor(next() * 8);
  const last = parts[cut];
  const words = ['read', ...['list', 'create', 'delete', 'update', 'sudo'].filter(() => next() < 0.2)];
  if (last === undefined) return rule(namespace + parts.join('/'), ...words);
  const start = last === '+' ? '' : last.slice(0, Math.floor(next() * last.length));
  return rule(`${namespace}${[...parts.slice(0, cut), start].join('/')}*`, ...words);
}

/** A rule that lets read no share: another path, or other words. */
function otherRule({ namespace }: Place, next: () => number): string {
  const path = pick(['mpc/data/other/+', 'mpc/data/treasury/statements', 'mpc/metadata/*', 'secret/*', 'mpc/+'], next);
  if (next() < 0.5) return rule(namespace + path, 'read', 'list');
  return rule(`${namespace}mpc/data/${ENTRY}`, ...pick([['list'], ['create'], ['list', 'create'], ['deny']], next));
}

/** The same person, by one of the ways in which people log in. */
const LOGINS: readonly ((cluster: MadeUpCluster, who: string, policy: string) => void)[] = [
  (cluster, who, policy) => void cluster.person(who, [policy]),
  (cluster, who, policy) => void cluster.person(who, [], [policy]),
  (cluster, who, policy) => void cluster.group(cluster.id('team'), [policy], [cluster.person(who)]),
  // Nobody has logged in so yet.
  (cluster, who, policy) => {
    cluster.role('userpass', who, [policy]);
  },
  (cluster, who, policy) => {
    cluster.role('ldap', who, [policy]);
  },
  (cluster, who, policy) => void cluster.entity('ldap', who.toUpperCase(), '', { policies: [policy] }),
  (cluster, who, policy) => void cluster.entity('jwt', `${who}@example.com`, '', { policies: [policy] }),
  (cluster, who, policy) => {
    const bound = {
      'user_claim': ['email'],
      'claim email': [`${cluster.id('wanda')}@example.com`, `${who}@example.com`],
    };
    cluster.role('jwt', cluster.id('people'), [policy], { bound });
  },
];

function letRead(place: Place, who: string, next: () => number): void {
  const { cluster } = place;
  pick(LOGINS, next)(cluster, who, cluster.policy(cluster.id('reads'), readingRule(place, next)));
}

const JOB = {
  repository: 'org/app',
  ref: 'refs/heads/main',
  environment: 'prod',
  sub: 'repo:org/app:environment:prod',
};

/** A role that lets in the job, by some of its claims, told exactly, by a glob or among others. */
function jobRole({ cluster, namespace }: Place, next: () => number): void {
  const claims = Object.entries(JOB).filter(([name]) => name === 'repository' || next() < 0.5);
  const told = claims.map(([name, value]): [string, string[]] => [
    `claim ${name}`,
    pick([[value], [`${value.slice(0, 4)}*`], ['other', value], ['*']], next),
  ]);
  const policy = cluster.policy(cluster.id('job'), rule(`${namespace}mpc/data/${ENTRY}`, 'read'));
  cluster.role('jwt', cluster.id('ci'), [policy], { bound: { user_claim: ['sub'], ...Object.fromEntries(told) } });
}

function authority({ cluster }: Place, who: string, signs: string, path: string): void {
  const { mounts } = cluster.namespace('');
  mounts.push({ path: 'pki/', type: 'pki', accessor: cluster.id('pki'), options: {}, signs: [signs] });
  cluster.person(who, [cluster.policy(cluster.id('issuer'), rule(path, 'create', 'update'))]);
}

function certificateRole(place: Place, trusts: string): void {
  const bound = { authority: [trusts, 'name:x'], allowed_common_names: [place.cluster.id('machine')] };
  const policy = loose({ ...place, namespace: '' });
  const share = rule(`${place.namespace}mpc/data/${ENTRY}`, 'read');
  place.cluster.role('cert', place.cluster.id('machine'), [place.cluster.policy(policy, share)], { bound });
}

/** Each is a way by which one somebody reads both shares. */
export const BREAKING: readonly Change[] = [
  ...SEEDS.filter(({ gives, isNobody }) => gives === 'reads' && isNobody !== true).map(({ what, plant }): Change => ({
    what,
    make([first, second], who, next) {
      letRead(first, who, next);
      plant(second, who);
    },
  })),
  ...Array.from({ length: 20 }, (): Change => ({
    what: 'another login of the same person',
    make([first, second], who, next) {
      letRead(first, who, next);
      letRead(second, who, next);
    },
  })),
  ...Array.from({ length: 10 }, (): Change => ({
    what: 'roles that let in one job',
    make([first, second], _who, next) {
      jobRole(first, next);
      jobRole(second, next);
    },
  })),
  ...Array.from({ length: 5 }, (): Change => ({
    what: 'an AppRole that asks for no secret',
    make([first, second], who, next) {
      letRead(first, who, next);
      const policy = second.cluster.policy(second.cluster.id('open'), readingRule(second, next));
      second.cluster.role('approle', second.cluster.id('open'), [policy], { open: true, roleId: 'role-id' });
    },
  })),
  ...[
    'pki/issue/any',
    'pki/sign/+',
    'pki/*',
    'pki/sign-verbatim',
    'pki/cel/issue/any',
    'pki/cel/sign/+',
    'pki/external-policy/sign',
    'pki/config/acme',
    'pki/roles/web/acme/new-eab',
    'pki/issuer/+/issue/web',
    'pki/issuer/own/acme/new-eab',
    '+/root/sign-intermediate',
  ].map((path): Change => ({
    what: `certificates that a login trusts, by ${path}`,
    make([first, second], who, next) {
      letRead(first, who, next);
      authority(second, who, 'key:own', path);
      certificateRole(second, 'key:own');
    },
  })),
];

/** Each looks like one, and is none. */
export const HARMLESS_CHANGES: readonly Change[] = [
  ...HARMLESS.map((make, index): Change => ({
    what: `what looks like a way, ${index}`,
    make([first, second], who, next) {
      letRead(first, who, next);
      make(second.cluster, second.namespace);
    },
  })),
  ...Array.from({ length: 8 }, (): Change => ({
    what: 'a rule that reads no share',
    make([first, second], who, next) {
      letRead(first, who, next);
      pick(LOGINS, next)(second.cluster, who, second.cluster.policy('other', otherRule(second, next)));
    },
  })),
  ...Array.from({ length: 6 }, (): Change => ({
    what: 'somebody else',
    make([first, second], who, next) {
      letRead(first, who, next);
      letRead(second, `not-${who}`, next);
    },
  })),
  ...Array.from({ length: 6 }, (): Change => ({
    what: 'roles that let in two jobs',
    make([first, second], _who, next) {
      const claim = pick(['repository', 'sub', 'project_path'], next);
      for (const [place, value] of [
        [first, pick(['repo:a', 'repo:a*'], next)],
        [second, 'repo:b'],
      ] as const) {
        const { cluster, namespace } = place;
        const policy = cluster.policy(cluster.id('job'), rule(`${namespace}mpc/data/${ENTRY}`, 'read'));
        const bound = { 'user_claim': ['sub'], 'claim ref': ['main'], [`claim ${claim}`]: [value] };
        cluster.role('jwt', cluster.id('ci'), [policy], { bound });
      }
    },
  })),
  ...Array.from({ length: 4 }, (): Change => ({
    what: 'an AppRole that asks for its secret',
    make([first, second], who, next) {
      letRead(first, who, next);
      const policy = second.cluster.policy(second.cluster.id('closed'), readingRule(second, next));
      second.cluster.role('approle', second.cluster.id('closed'), [policy], { roleId: 'role-id' });
    },
  })),
  ...['pki/issue/any', 'pki/sign/+', 'pki/*'].map((path): Change => ({
    what: `certificates that no login trusts, by ${path}`,
    make([first, second], who, next) {
      letRead(first, who, next);
      authority(second, who, 'key:own', path);
      certificateRole(second, 'key:other');
    },
  })),
  ...INEFFECTIVE_REMOVALS.map(({ what, plant }): Change => ({
    what,
    make([first, second], who, next) {
      letRead(first, who, next);
      plant(second, who);
    },
  })),
  ...['entity', 'group'].map((by): Change => ({
    what: `a deny of the ${by}`,
    make([first, second], who, next) {
      letRead(first, who, next);
      const { cluster, namespace } = second;
      const path = `${namespace}mpc/data/${ENTRY}`;
      const reads = cluster.policy('reads', rule(path, 'read'));
      const never = cluster.policy('never', rule(path, 'deny'));
      const id = cluster.person(who, [reads], by === 'entity' ? [never] : []);
      if (by === 'group') cluster.group('kept-out', [never], [id]);
    },
  })),
];
