import { expect, it } from 'vitest';
import { formatSeparationProof } from '../../src/separation/commands/text-report.ts';
import { proveShareSeparation } from '../../src/separation/access-analysis/check-share-separation.ts';
import type { WalletTopology, WalletShareLayout } from '../../src/separation/key-share-locations.ts';
import { NO_PAINT } from '../support/paint.ts';
import { euAndUs, goldOn } from './synthetic-cluster.ts';

const [eu, us] = euAndUs();
eu.token(['root']);
for (const cluster of [eu, us]) cluster.person('alice', ['reader']);

const proved = (...wallets: readonly WalletShareLayout[]) => {
  const topology: WalletTopology = { wallets, custodians: [] };
  const proof = proveShareSeparation(topology, [eu.export, us.export]);
  return { ...proof, text: formatSeparationProof(proof, topology, NO_PAINT).join('\n') };
};

it('marks somebody at the wallets that they break, and at no other', () => {
  const { text } = proved(goldOn([eu, us]), goldOn([eu, us], { name: 'silver' }));
  const [gold = '', silver = ''] = text.split('silver: 2 of 2');
  expect(gold).toMatch(/alice .*BREACH/);
  expect(silver.split('\n\n')[1]).toMatch(/root token/);
  expect(silver.split('\n\n')[1]).not.toContain('BREACH');
});

it('takes the root of a shared cluster for what was accepted, and nobody else', () => {
  const shared = goldOn([eu, eu], { name: 'silver', acceptSharedRoot: true });
  expect(proved(shared).breaches).toEqual([]);
  expect(proved(shared).notes).toContainEqual(expect.objectContaining({ code: 'shared-root-accepted' }));
  expect(proved(goldOn([eu, eu], { acceptSharedRoot: true })).breaches.map(({ who }) => who)).toEqual([
    'userpass alice',
  ]);
  expect(proved({ ...shared, acceptSharedRoot: false }).breaches.map(({ code }) => code)).toContain('read-threshold');
});
