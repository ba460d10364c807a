import { describe, expect, it } from 'vitest';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { proveShareSeparation } from '../../src/separation/access-analysis/check-share-separation.ts';
import type { NodeShareLocation } from '../../src/separation/key-share-locations.ts';
import { euAndUs, goldOn, type MadeUpCluster, rule, SHARE } from './synthetic-cluster.ts';

interface Pair {
  readonly eu: MadeUpCluster;
  readonly us: MadeUpCluster;
}

/** Two clusters with a node's share each, after `change`: who breaks what, and what is in doubt. */
function proved(change: (pair: Pair) => void, login?: NodeShareLocation['login']) {
  const [eu, us] = euAndUs();
  change({ eu, us });
  const gold = goldOn([eu, us]);
  const wallets = [{ ...gold, nodes: gold.nodes.map((node) => ({ ...node, ...omitUndefined({ login }) })) }];
  const { breaches, doubts } = proveShareSeparation({ wallets, custodians: [] }, [eu.export, us.export]);
  return {
    who: breaches.map(({ who }) => who),
    fixes: breaches.map(({ mend }) => mend),
    steps: breaches.flatMap(({ ways }) => ways.flatMap(({ steps }) => steps.map(({ text }) => text))),
    doubts: doubts.filter(({ code }) => code !== 'custodians-unknown').map(({ code, what }) => `${code}: ${what}`),
  };
}

const claims = (cluster: MadeUpCluster, name: string, bound: Readonly<Record<string, string[]>>): void => {
  cluster.role('jwt', name, ['reader'], { bound: { user_claim: ['sub'], ...bound } });
};
const trusts = (cluster: MadeUpCluster, ...issuers: string[]): void => {
  for (const mount of cluster.namespace('').auth) if (mount.type === 'jwt') mount.trusts = issuers;
};

describe('an AppRole without a secret id', () => {
  it('lets in whoever reads another share', () => {
    const { who, fixes } = proved(({ eu, us }) => {
      eu.person('bob', ['reader']);
      us.role('approle', 'status', ['reader'], { open: true, roleId: 'r' });
    });
    expect(who).toEqual(['userpass bob and approle status']);
    expect(fixes).toEqual(['on us, set bind_secret_id=true for approle status']);
  });

  it('lets in a node of another cluster, be it a node itself', () => {
    const { who } = proved(
      ({ eu, us }) => {
        eu.role('approle', 'node', ['reader'], { roleId: 'a' });
        us.role('approle', 'node', ['reader'], { roleId: 'b', open: true });
      },
      { mount: 'approle', role: 'node' },
    );
    expect(who).toHaveLength(1);
  });
});

describe('somebody who has not logged in yet', () => {
  const self = (cluster: MadeUpCluster, what: string, ...words: string[]): void => {
    const accessor = cluster.namespace('').auth.find(({ type }) => type === 'userpass')!.accessor;
    cluster.policy(
      'self',
      rule(`auth/userpass/users/{{identity.entity.aliases.${accessor}.${what}}}/policies`, ...words),
    );
  };

  it('has what a template gives to the name', () => {
    const { who, steps } = proved(({ eu, us }) => {
      eu.person('bob', ['reader']);
      self(us, 'name', 'update');
      us.role('userpass', 'bob', ['self']);
    });
    expect(who).toEqual([expect.stringContaining('bob')]);
    expect(steps.join()).toContain('users/bob/policies');
  });

  it.each(['metadata.username', 'custom_metadata.user'])('has nothing by %s, which no first login brings', (what) => {
    const { who } = proved(({ eu, us }) => {
      eu.person('bob', ['reader']);
      self(us, what, 'update');
      us.policy('named', rule('mpc/data/{{identity.entity.metadata.wallet}}/envelopes', 'read'));
      us.role('userpass', 'bob', ['self', 'named']);
    });
    expect(who).toEqual([]);
  });
});

describe('an entity that gets a share from the templated policy of a Kubernetes role', () => {
  it.each([
    ['its name', ['node-1'], ['mpc-us'], undefined, true],
    ['a glob of its name', ['node-*'], ['mpc-us'], undefined, true],
    ['a glob of its namespace', ['node-1'], ['*-us'], undefined, true],
    ['a namespace selector', ['node-1'], ['other'], ['{"matchLabels":{"team":"mpc"}}'], true],
    ['a glob of other names', ['web-*'], ['mpc-us'], undefined, false],
    ['a glob of other namespaces', ['node-1'], ['*-eu'], undefined, false],
  ])('bound to %s', (_, names, namespaces, selector, expected) => {
    const { who, doubts } = proved(({ eu, us }) => {
      eu.person('bob', ['reader']);
      us.policy('named', rule('mpc/data/{{identity.entity.metadata.wallet}}/envelopes', 'read'));
      const bound = {
        bound_service_account_names: names,
        bound_service_account_namespaces: namespaces,
        ...omitUndefined({ bound_service_account_namespace_selector: selector }),
      };
      us.role('kubernetes', 'nodes', ['named'], { bound });
      us.entity('kubernetes', 'uid-1', '', { name: 'bob', metadata: { wallet: 'gold' } });
      const alias = us.namespace('').entities[0]!.aliases[0]!;
      alias.metadata = { service_account_name: 'node-1', service_account_namespace: 'mpc-us' };
    });
    expect([who, doubts]).toEqual([expected ? [expect.stringContaining('bob')] : [], []]);
  });
});

describe('one person by two ways to log in', () => {
  it.each([
    ['alice', 'alice', true],
    ['alice', 'Alice@example.com', true],
    ['CORP\\alice', 'alice@corp', true],
    ['alice@example.com', 'alice@example.org', false],
    ['alice', 'bob', false],
  ])('%s and %s', (one, other, expected) => {
    const { who } = proved(({ eu, us }) => {
      eu.role('userpass', one, ['reader']);
      us.entity('ldap', other, '', { policies: ['reader'] });
    });
    expect(who).toHaveLength(expected ? 1 : 0);
  });
});

describe('a certificate of a PKI mount', () => {
  it.each([
    ['that the login trusts', ['key:a'], ['key:a', 'name:a'], true],
    ['whose authorities are not known', undefined, ['key:a'], true],
    ['of other authorities', ['key:b'], ['key:a'], false],
  ])('%s', (_, signs, authority, expected) => {
    const { who } = proved(({ eu, us }) => {
      eu.person('bob', ['reader']);
      us.namespace('').mounts.push({ path: 'pki/', type: 'pki', accessor: 'p', options: {}, ...(signs && { signs }) });
      us.role('cert', 'node', ['reader'], { bound: { certificate: ['sha256:x'], authority, allowed_names: ['node'] } });
      us.person('bob', [us.policy('issue', rule('pki/issue/any', 'update'))]);
    });
    expect(who).toHaveLength(expected ? 1 : 0);
  });
});

it('does not pass over certificates that another cluster issues', () => {
  const doubts = (signs: string[]): readonly string[] =>
    proved(({ eu, us }) => {
      eu.namespace('').mounts.push({ path: 'pki/', type: 'pki', accessor: 'p', options: {}, signs });
      us.role('cert', 'node', ['reader'], { bound: { authority: ['key:a'], allowed_names: ['node'] } });
    }).doubts;
  expect(doubts(['key:a'])).toEqual([expect.stringMatching(/^logins-uncertain: cert node .* pki\/ on eu$/)]);
  expect(doubts(['key:b'])).toEqual([]);
});

describe('one job by roles with other claims', () => {
  it.each<[string, Record<string, string[]>, Record<string, string[]>, boolean]>([
    ['one repository', { 'claim repository': ['org/app'] }, { 'claim repository': ['org/app', 'org/web'] }, true],
    ['a glob', { 'claim repository': ['org/*'] }, { 'claim repository': ['org/app'] }, true],
    ['a claim that one leaves open', { 'claim repository': ['org/app'] }, { 'claim ref': ['main'] }, true],
    ['groups, of which one can have both', { 'claim groups': ['a'] }, { 'claim groups': ['b'] }, true],
    ['two repositories', { 'claim repository': ['org/app'] }, { 'claim repository': ['org/web'] }, false],
    ['two subjects', { bound_subject: ['a'] }, { 'claim sub': ['b'] }, false],
    ['one subject', { bound_subject: ['a'] }, { 'claim sub': ['a'] }, true],
  ])('%s', (_, one, other, expected) => {
    const { who } = proved(({ eu, us }) => {
      claims(eu, 'one', one);
      claims(us, 'other', other);
    });
    expect(who).toHaveLength(expected ? 1 : 0);
  });

  it('is none where the issuers are others', () => {
    const bound = { 'claim repository': ['org/app'] };
    const both = (...issuers: string[]) =>
      proved(({ eu, us }) => {
        claims(eu, 'ci', bound);
        claims(us, 'ci', bound);
        trusts(eu, issuers[0]!);
        trusts(us, issuers[1]!);
      }).who;
    expect(both('issuer:a', 'issuer:b')).toEqual([]);
    expect(both('issuer:a', 'issuer:a')).toHaveLength(1);
  });

  it('is a doubt where nobody says whose tokens let in as a node', () => {
    const { who, doubts } = proved(
      ({ eu, us }) => {
        for (const cluster of [eu, us]) claims(cluster, 'node', { bound_subject: ['system:serviceaccount:mpc:node'] });
        for (const mount of us.namespace('').auth) delete mount.trusts;
      },
      { mount: 'jwt', role: 'node' },
    );
    expect([who, doubts]).toEqual([[], [expect.stringMatching(/^export-partial: .* us .*JWT issuers/)]]);
  });

  it('is a node that gets at the share of another, where both clusters trust one issuer', () => {
    const nodes = (...issuers: string[]) =>
      proved(
        ({ eu, us }) => {
          for (const cluster of [eu, us])
            claims(cluster, 'node', { bound_subject: ['system:serviceaccount:mpc:node'] });
          if (issuers.length === 0) return;
          trusts(eu, issuers[0]!);
          trusts(us, issuers[1]!);
        },
        { mount: 'jwt', role: 'node' },
      ).who;
    expect(nodes('issuer:a', 'issuer:a')).toHaveLength(1);
    expect(nodes('issuer:a', 'issuer:b')).toEqual([]);
    expect(nodes()).toEqual([]);
  });
});

describe('somebody whom a deny keeps out', () => {
  const alice = (own: (us: MadeUpCluster, id: string) => void): readonly string[] =>
    proved(({ eu, us }) => {
      eu.person('alice', ['reader']);
      us.policy('never', rule(SHARE, 'deny'));
      own(us, us.person('alice', ['reader']));
    }).who;

  it('of their entity, of their group, or of a group around it, is not accused', () => {
    expect(alice(() => undefined)).toHaveLength(1);
    expect(alice((us) => us.person('alice', [], ['never']))).toEqual([]);
    expect(alice((us, id) => us.group('kept out', ['never'], [id]))).toEqual([]);
    expect(alice((us, id) => us.group('outer', ['never'], [], [us.group('inner', [], [id])]))).toEqual([]);
    expect(alice((us, id) => us.group('readers', ['reader', 'never'], [id]))).toEqual([]);
  });
});

describe('what HashiCorp Vault Enterprise adds', () => {
  it('is read, and lets overwrite a share with an older one', () => {
    const { who, doubts } = proved(({ eu, us }) => {
      for (const cluster of [eu, us]) {
        cluster.policy('events', rule(SHARE, 'subscribe').replace('}', 'subscribe_event_types = ["*"] }'));
        cluster.policy('restore', rule(SHARE, 'recover'));
        cluster.person('listener', ['events']);
        cluster.person('operator', ['restore']);
      }
    });
    expect([who, doubts]).toEqual([[expect.stringContaining('operator')], []]);
  });
});

it('says of an export of the first version what it leaves out, and takes it for nothing', () => {
  const { doubts } = proved(({ us }) => {
    us.export.format = 'quorate-separation/1';
    us.namespace('').mounts.push({ path: 'pki/', type: 'pki', accessor: 'p', options: {} });
    us.role('cert', 'node', ['reader']);
  });
  expect(doubts).toEqual([expect.stringMatching(/^export-partial: .* us .*which CAs/)]);
});
