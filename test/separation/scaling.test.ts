import { expect, it } from 'vitest';
import { proveShareSeparation } from '../../src/separation/access-analysis/check-share-separation.ts';
import { euAndUs, goldOn, rule, SHARE } from './synthetic-cluster.ts';

/** How often policies are asked, where so many people, jobs and roles have something to do with shares. */
function questions(count: number): number {
  const clusters = euAndUs();
  for (const [index, cluster] of clusters.entries()) {
    for (let one = 0; one < count; one += 1) {
      const policy = cluster.policy(`p${one}`, rule(`secret/${one}/*`, 'read') + rule('mpc/+/gold', 'read'));
      const reader = cluster.policy(`r${one}`, rule(SHARE, index === 0 ? 'read' : 'list'));
      cluster.person(`person-${one}`, [policy], [reader]);
      cluster.role('jwt', `job-${one}`, [policy, reader]);
      cluster.role('approle', `app-${one}`, [reader], { roleId: `id-${one}` });
    }
  }
  const topology = { wallets: [goldOn(clusters)], custodians: [] };
  let asked = 0;
  const options = { onProbe: () => void (asked += 1) };
  const exports = clusters.map((one) => one.export);
  expect(proveShareSeparation(topology, exports, options).breaches).toEqual([]);
  return asked;
}

it('asks as many times more as there are more logins', () => {
  const few = questions(50);
  expect(few).toBeGreaterThan(50);
  expect(questions(200)).toBeLessThanOrEqual(4.2 * few);
});
