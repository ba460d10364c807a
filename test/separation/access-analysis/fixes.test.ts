import { expect, it } from 'vitest';
import { simulateRecommendedPolicyFixes } from '../../../src/separation/access-analysis/simulate-fixes.ts';
import { proveShareSeparation } from '../../../src/separation/access-analysis/check-share-separation.ts';
import { euAndUs, goldOn, type MadeUpCluster, rule, SHARE } from '../synthetic-cluster.ts';

/** What is advised for each breach of two clusters. */
function advised(change: (eu: MadeUpCluster, us: MadeUpCluster) => void): readonly string[] {
  const clusters = euAndUs();
  change(...clusters);
  const topology = { wallets: [goldOn(clusters)], custodians: [] };
  const exports = clusters.map((one) => one.export);
  return simulateRecommendedPolicyFixes(proveShareSeparation(topology, exports), topology, exports).breaches.map(
    ({ mend }) => mend,
  );
}

it('advises to revoke an old token, where no login gives as much any more', () => {
  const token = (eu: MadeUpCluster, us: MadeUpCluster, ...still: string[]): void => {
    eu.person('alice', ['reader']);
    us.token(['reader'], us.person('alice', still));
  };
  expect(
    advised((eu, us) => {
      token(eu, us);
    }),
  ).toEqual([expect.stringContaining('on us, revoke the token: bao token revoke')]);
  expect(
    advised((eu, us) => {
      token(eu, us, 'reader');
    }),
  ).toEqual([expect.stringMatching(/^remove .* from policy reader on/)]);
});

it('passes over a rule beside which another lets as much', () => {
  const fixes = advised((eu, us) => {
    eu.person('alice', ['reader']);
    us.policy('twice', rule('mpc/*', 'read') + rule(SHARE, 'read'));
    us.person('alice', ['twice']);
  });
  expect(fixes).toEqual([expect.stringContaining(`remove \`${SHARE}\` from policy reader on eu`)]);
});

it('says so where one change is not enough', () => {
  const twice = (cluster: MadeUpCluster): void => {
    cluster.person('alice', [cluster.policy('twice', rule('mpc/*', 'read') + rule(SHARE, 'read'))]);
  };
  const fixes = advised((eu, us) => {
    twice(eu);
    twice(us);
  });
  expect(fixes).toEqual([expect.stringMatching(/^no single change fixes this breach; start with this: remove/)]);
});

it('ends what several do by one change', () => {
  const fixes = advised((eu, us) => {
    for (const who of ['alice', 'bob']) eu.person(who, ['reader']);
    us.role('approle', 'status', ['reader'], { open: true });
  });
  expect(fixes).toEqual(Array.from({ length: 2 }, () => 'on us, set bind_secret_id=true for approle status'));
});

it('does not advise to revoke a token, where its owner can log in again', () => {
  const fixes = advised((eu, us) => {
    for (const cluster of [eu, us]) cluster.token(['default', 'reader'], cluster.person('alice', ['reader']));
  });
  expect(fixes).toEqual([expect.stringContaining(`remove \`${SHARE}\` from policy reader on eu`)]);
});

it('names a rule with a template as it is written', () => {
  const path = 'mpc/data/{{identity.entity.metadata.team}}/*';
  const fixes = advised((eu, us) => {
    for (const cluster of [eu, us]) {
      cluster.policy('team', rule(path, 'read'));
      const id = cluster.entity('userpass', 'tina', '', {
        name: 'tina',
        metadata: { team: 'gold' },
        policies: ['team'],
      });
      cluster.role('userpass', 'tina', []);
      cluster.token(['default'], id);
    }
  });
  expect(fixes).toEqual([expect.stringContaining(`remove \`${path}\` from policy team on eu`)]);
});

it('advises to remove the permission that can delete a deny, not the grant', () => {
  const fixes = advised((eu, us) => {
    eu.person('kim', ['reader']);
    const staff = us.policy('staff', rule('mpc/*', 'read') + rule('identity/group/name/*', 'delete'));
    us.group('fenced', [us.policy('no-shares', rule(SHARE, 'deny'))], [us.person('kim', [staff])]);
  });
  expect(fixes).toEqual([expect.stringContaining('remove `identity/group/name/*` from policy staff on us')]);
});
