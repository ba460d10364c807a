import { describe, expect, it } from 'vitest';
import {
  type BackupReport,
  createEmptyShareEpochState,
  type Wallet,
} from '../../../src/wallet/shares/share-version-state.ts';
import { assessLossTolerance, getNoRedundancyWarning } from '../../../src/wallet/shares/share-loss-tolerance.ts';

interface Described {
  readonly cluster?: string;
  readonly region?: string;
  readonly inHsm?: boolean;
  readonly isLost?: boolean;
  readonly copies?: BackupReport['copies'];
}

/** @returns the verdicts for disk, HSM, cluster and region, for a threshold of 2. */
function assess(described: Readonly<Record<string, Described>>): string {
  const nodes = Object.entries(described);
  const keys = new Map(nodes.map(([name, { inHsm = false }]) => [name, inHsm ? 'p256:' : 'ed25519:']));
  const epoch = {
    ...createEmptyShareEpochState(1),
    backups: new Map(
      nodes.map(([name, { copies }]) => [name, copies === undefined ? [] : [{ copies } as BackupReport]]),
    ),
    readable: new Map(nodes.map(([name, { isLost = false }]) => [name, { sequence: 1, readable: !isLost }])),
  };
  const sites = nodes.map(([node, { cluster = node, region = cluster }]) => ({ node, cluster, region }));
  const survival = assessLossTolerance({ name: 'treasury', threshold: 2, nodes: keys }, epoch, sites);
  return survival.map(({ survives }) => (survives === 'not applicable' ? '-' : survives)).join(' ');
}

const abroad = [{ offDisk: true, region: 'ch' }];

describe('the losses that a wallet survives', () => {
  it.each<[string, Readonly<Record<string, Described>>, string]>([
    ['no spare and no backup', { north: {}, south: {} }, 'no - no no'],
    ['a backup of one node', { north: { copies: abroad }, south: {} }, 'no - no no'],
    ['backups in a third region', { north: { copies: abroad }, south: { copies: abroad } }, 'yes - yes yes'],
    [
      'a backup without a region',
      { north: { copies: [{ offDisk: true }] }, south: { copies: abroad } },
      'yes - yes unknown',
    ],
    [
      "a backup in its node's region",
      { north: { region: 'ch', copies: abroad }, south: { copies: abroad } },
      'yes - yes no',
    ],
    [
      "a backup on its node's disk, whatever region it claims",
      { north: { copies: [{ offDisk: false, region: 'ch' }] }, south: { copies: abroad } },
      'unknown - yes unknown',
    ],
    ['keys in HSMs', { north: { inHsm: true }, south: { inHsm: true } }, 'yes no no no'],
    ['a spare node', { east: {}, north: { inHsm: true }, south: {} }, 'yes yes yes yes'],
    ['a spare node that has lost its share', { east: { isLost: true }, north: {}, south: {} }, 'no - no no'],
    ['a spare node in the same region', { east: { region: 'eu' }, north: { region: 'eu' }, south: {} }, 'yes - yes no'],
    [
      'a spare node on the same cluster',
      { east: { cluster: 'eu' }, north: { cluster: 'eu' }, south: {} },
      'yes - no no',
    ],
  ])('with %s', (_, nodes, expected) => {
    expect(assess(nodes)).toBe(expected);
  });
});

it('a wallet is warned about until it has a spare node, or a backup of every node', () => {
  const wallet = (nodes: readonly string[], backedUp: readonly string[]): Wallet => ({
    name: 'treasury',
    threshold: 2,
    nodes: new Map(nodes.map((name) => [name, ''])),
    backups: new Map(backedUp.map((name) => [name, undefined])),
  });
  expect(getNoRedundancyWarning(wallet(['north', 'south'], ['north']))).toContain('south');
  expect(getNoRedundancyWarning(wallet(['north', 'south'], ['north', 'south']))).toBeUndefined();
  expect(getNoRedundancyWarning(wallet(['east', 'north', 'south'], []))).toBeUndefined();
});
