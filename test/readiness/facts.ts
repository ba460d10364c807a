import * as v from 'valibot';
import type { Roster } from '../../src/ceremony-protocol/roster/schema.ts';
import { configSchema } from '../../src/config/config.ts';
import { getEvidencePolicy } from '../../src/config/readiness.ts';
import type { Facts } from '../../src/readiness/facts/facts.ts';
import type { SealStatus } from '../../src/vault/cluster/peer.ts';

export const NOW = new Date('2027-03-01T00:00:00.000Z');
export const daysAgo = (days: number): string => new Date(NOW.getTime() - days * 86_400_000).toISOString();

interface FactOptions {
  /** The age of each custodian's drill, in days. */
  readonly drills?: Readonly<Record<string, number>>;
  /** More top-level settings of quorate.yaml. */
  readonly settings?: object;
}

/** The facts of a healthy three-peer cluster `prod` with a threshold of two, without snapshots or a kit. */
export function createFacts({ drills = { Ann: 1, Bo: 1, Cy: 1 }, settings }: FactOptions = {}): Facts {
  const peers = ['a', 'b', 'c'].map((name) => ({ name, address: `https://${name}.example` }));
  const parsed = v.parse(configSchema, { clusters: { prod: { peers } }, ...settings });
  const config = { ...parsed, file: '/desk/quorate.yaml', folder: '/desk', text: '' };
  const shares = Object.entries(drills).map(([holder, age], index) => ({
    holder,
    'x': `0${index + 1}`,
    'fingerprint': { salt: '', sha256: holder },
    'status': 'proved' as const,
    'proved-at': daysAgo(age),
  }));
  const roster: Roster = { cluster: 'prod', generation: 1, threshold: 2, seal: 'shamir', shares };
  const live = {
    seal: { shares: shares.length, threshold: 2, recoverySeal: false, storageType: 'raft' } as SealStatus,
    peers: peers.map(({ name }) => ({ name, region: 'prod', isServing: true })),
    hasActiveNode: true,
    voters: { total: 3, healthy: 3 },
    keyring: undefined,
  };
  const seals = [{ name: 'prod', namespace: undefined, roster, unfinishedCeremony: undefined }];
  return {
    config,
    policy: getEvidencePolicy(config, NOW),
    clusters: [{ name: 'prod', live, seals, snapshots: [] }],
    wallets: [],
    records: [],
    kit: undefined,
    signers: new Map(),
    keyFiles: new Map(),
    expiries: [
      { kind: 'certificate', name: 'CA of prod (<img src=x> "a")', time: daysAgo(-10) },
      { kind: 'custodian-key', name: 'OpenPGP key of Ann', time: daysAgo(-200) },
    ],
    unchecked: [],
  };
}
