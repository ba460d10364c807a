import { describe, expect, it } from 'vitest';
import { getEvidencePolicy } from '../../../src/config/readiness.ts';
import type { Config } from '../../../src/config/config.ts';
import { listMpcNodeLocations } from '../../../src/wallet/shares/node-locations.ts';
import {
  type DatedBackupReport,
  type UndatedBackupReport,
  createEmptyShareEpochState,
  type Wallet,
} from '../../../src/wallet/shares/share-version-state.ts';
import {
  assessLossTolerance,
  type LossToleranceOptions,
  getNoRedundancyWarning,
} from '../../../src/wallet/shares/share-loss-tolerance.ts';

interface Described {
  readonly cluster?: string;
  readonly region?: string;
  readonly inHsm?: boolean;
  readonly isLost?: boolean;
  readonly clusterRegions?: readonly string[];
  readonly copies?: UndatedBackupReport['copies'];
  /** The time of the read-back; null for a node that has published only an undated report. */
  readonly time?: string | null;
}

const YESTERDAY = '2027-03-01T02:00:00.000Z';
const policy = getEvidencePolicy(undefined, new Date('2027-03-02T09:00:00Z'));

/** @returns the answers for disk, HSM, cluster and region, for a threshold of 2. */
function answer(described: Readonly<Record<string, Described>>, options: Partial<LossToleranceOptions> = {}) {
  const nodes = Object.entries(described);
  const keys = new Map(nodes.map(([name, { inHsm = false }]) => [name, inHsm ? 'p256:' : 'ed25519:']));
  const wallet = { name: 'treasury', threshold: 2, nodes: keys };
  const epoch = {
    ...createEmptyShareEpochState(wallet, 1),
    backups: new Map(
      nodes.map(([name, { copies }]) => [name, copies === undefined ? [] : [{ copies } as UndatedBackupReport]]),
    ),
    readBacks: new Map(
      nodes.flatMap(([name, { copies, time = YESTERDAY }]) =>
        copies === undefined || time === null ? [] : [[name, { copies, time } as DatedBackupReport]],
      ),
    ),
    readable: new Map(nodes.map(([name, { isLost = false }]) => [name, { sequence: 1, readable: !isLost }])),
  };
  const sites = nodes.map(([node, { cluster = node, region = cluster, clusterRegions = [region] }]) => ({
    node,
    cluster,
    region,
    clusterRegions,
  }));
  return assessLossTolerance(wallet, epoch, sites, { policy, ...options });
}

function assess(...args: Parameters<typeof answer>): string {
  return answer(...args)
    .map(({ survives }) => (survives === 'not applicable' ? '-' : survives))
    .join(' ');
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
    [
      "a backup in the region of its node's cluster",
      { north: { clusterRegions: ['CH'], copies: abroad }, south: { copies: abroad } },
      'yes - yes no',
    ],
    [
      "a spare node whose cluster is in another node's region",
      { east: { clusterRegions: ['north'] }, north: {}, south: {} },
      'yes - yes no',
    ],
    ['a report that no copy was readable', { north: { copies: [] }, south: { copies: abroad } }, 'no - no no'],
    ['a spare node and old reports', { east: {}, north: { copies: abroad, time: null }, south: {} }, 'yes - yes yes'],
  ])('with %s', (_, nodes, expected) => {
    expect(assess(nodes)).toBe(expected);
  });

  it.each([
    [null, 'has no date'],
    ['2027-01-12T09:00:00.000Z', 'is older than 35 days'],
    ['2028-01-12T09:00:00.000Z', 'is dated in the future'],
  ])('are unknown with a report from %s', (time, reason) => {
    expect(answer({ north: { copies: abroad }, south: { copies: abroad, time } })[0]).toEqual({
      loss: 'disk',
      survives: 'unknown',
      reason: `the backup report of south ${reason}`,
      restoredNodes: ['south'],
      next: 'quorate shares backup treasury --node south',
    });
  });

  it('name every backup that a yes relies on, and the oldest read-back', () => {
    const time = '2027-02-20T02:00:00.000Z';
    const [disk] = answer({ north: { copies: abroad }, south: { copies: abroad, time } });
    expect(disk).toMatchObject({ survives: 'yes', restoredNodes: ['north', 'south'], readBack: time });
    expect(answer({ east: {}, north: { copies: abroad }, south: {} })[0]?.restoredNodes).toEqual([]);
  });

  it('are unknown if the custodians may be unable to restore', () => {
    const [disk] = answer(
      { north: { copies: abroad }, south: { copies: abroad } },
      { canRestore: (node) => node !== 'north' },
    );
    expect(disk).toMatchObject({ survives: 'unknown', restoredNodes: ['north'] });
    expect(disk?.next).toContain('--trial');
  });

  it('do not rely on a node whose KV store was not read', () => {
    const options = { unreadNodes: ['east'] };
    expect(assess({ east: {}, north: {}, south: {} }, options)).toBe('unknown - unknown unknown');
    expect(assess({ east: {}, north: { copies: abroad }, south: { copies: abroad } }, options)).toBe('yes - yes yes');
  });
});

it("a node's region defaults to its cluster's, and a cluster stops in each region that its majority needs", () => {
  const peers = (name: string, ...regions: (string | undefined)[]) =>
    regions.map((region, index) => ({ address: `https://${name}-${index}`, region }));
  const clusters = {
    a: { peers: peers('a', undefined) },
    b: { peers: peers('b', undefined), region: 'paris' },
    c: { peers: peers('c', 'oslo', 'oslo', undefined), region: 'paris' },
    d: { peers: peers('d', 'oslo', 'rome', 'bern') },
  };
  const nodes = {
    n1: { cluster: 'a' },
    n2: { cluster: 'b' },
    n3: { cluster: 'c', region: 'rome' },
    n4: { cluster: 'd' },
  };
  const locations = listMpcNodeLocations(
    { clusters, wallets: { treasury: { nodes } } } as unknown as Config,
    'treasury',
  );
  expect(locations.map(({ region, clusterRegions }) => [region, clusterRegions])).toEqual([
    ['a', ['a']],
    ['paris', ['paris']],
    ['rome', ['oslo']],
    ['d', []],
  ]);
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
