import { describe, expect, it } from 'vitest';
import { type ShareReaders, findSmallestColludingSet } from '../../src/separation/custodians/smallest-colluding-set.ts';
import type { ShareSeparationProof } from '../../src/separation/access-analysis/findings.ts';
import { proveShareSeparation } from '../../src/separation/access-analysis/check-share-separation.ts';
import type { ConfiguredCustodianIdentity } from '../../src/separation/key-share-locations.ts';
import { euAndUs, goldOn, random } from './synthetic-cluster.ts';

type Entry = string | ConfiguredCustodianIdentity;

interface Setup {
  /** The backup custodians of n0 and n1, with the threshold 2. */
  readonly backups?: readonly (readonly Entry[])[];
  /** Added to the seal of n1, whose threshold is 3. */
  readonly usSeal?: readonly Entry[];
  readonly euSeal?: readonly Entry[];
  /** Users who read the share of n1. */
  readonly usReaders?: readonly string[];
  readonly people?: readonly (readonly string[])[];
}

const toHolders = (entries: readonly Entry[]): ConfiguredCustodianIdentity[] =>
  entries.map((entry) => (typeof entry === 'string' ? { name: entry, keys: [] } : entry));

function proveSetup({
  backups = [],
  usSeal = [],
  euSeal = [],
  usReaders = [],
  people = [],
}: Setup): ShareSeparationProof {
  const [eu, us] = euAndUs();
  for (const name of usReaders) us.person(name, ['reader']);
  const wallet = goldOn([eu, us]);
  const nodes = wallet.nodes.map((node, index) => {
    const entries = backups[index];
    return entries === undefined ? node : { ...node, backup: { threshold: 2, holders: toHolders(entries) } };
  });
  const custodians = Object.entries({ eu: euSeal, us: usSeal }).map(([cluster, more]) => ({
    ...{ cluster, namespace: '', threshold: 3 },
    holders: toHolders([...more, ...[1, 2, 3].map((number) => `${cluster} ${number}`)]),
  }));
  return proveShareSeparation({ wallets: [{ ...wallet, nodes }], custodians, people }, [eu.export, us.export]);
}

const summarise = ({ breaches, smallestSets }: ShareSeparationProof) => [
  breaches.map(({ code }) => code),
  smallestSets[0]?.size,
];

describe('backup custodians', () => {
  it('are listed, and make the smallest set smaller than the seals do', () => {
    expect(summarise(proveSetup({}))).toEqual([[], 6]);
    const proof = proveSetup({
      backups: [
        ['Ann', 'Bob', 'Cy'],
        ['Dee', 'Eve'],
      ],
    });
    expect(summarise(proof)).toEqual([[], 4]);
    expect(proof.custodians).toContainEqual({
      wallet: 'gold',
      node: 'n0',
      kind: 'backup',
      threshold: 2,
      names: ['Ann', 'Bob', 'Cy'],
    });
  });

  it.each<[string, ConfiguredCustodianIdentity, ConfiguredCustodianIdentity]>([
    ['name', { name: 'Ann Example', keys: [] }, { name: 'ann-example', keys: [] }],
    ['alias', { name: 'A. Smith', keys: [] }, { name: 'Alice', keys: [] }],
    ['key', { name: 'Ann', keys: ['A', 'SHA256:x'] }, { name: 'Zoe', keys: ['B', 'SHA256:x'] }],
  ])('of two nodes are a breach, recognised by %s', (_, north, south) => {
    const proof = proveSetup({
      backups: [
        [north, 'Bob'],
        [south, 'Eve'],
      ],
      people: [['a smith', 'alice']],
    });
    expect(summarise(proof)).toEqual([['custodians-overlap'], 3]);
    expect(proof.breaches[0]).toMatchObject({
      wallet: 'gold',
      who: north.name,
      nodes: [{ node: 'n0' }, { node: 'n1' }],
    });
  });

  it("may hold their own node's seal, but not another node's", () => {
    const backups = [['Ann', 'Bob']];
    expect(summarise(proveSetup({ backups, euSeal: ['Ann'] }))).toEqual([[], 5]);
    const proof = proveSetup({ backups, usSeal: ['Ann'] });
    expect(summarise(proof)).toEqual([['custodians-overlap'], 4]);
    expect(proof.breaches[0]?.mend).toContain('Replace Ann in wallets.gold.nodes.n0.backup.custodians');
  });

  it('with a login to another share are noted and counted once, like seal custodians', () => {
    const proofs = [{ backups: [['Ann', 'Bob']] }, { euSeal: ['Ann'] }].map((setup) =>
      proveSetup({ ...setup, usReaders: ['zoe', 'ann@example.com'] }),
    );
    expect(proofs.map(summarise)).toEqual([
      [[], 2],
      [[], 3],
    ]);
    for (const { notes } of proofs) expect(notes.filter(({ code }) => code === 'custodian-has-login')).toHaveLength(1);
  });

  it('are a breach when one person fills the quorum under two names and reads the other share', () => {
    const proof = proveSetup({ backups: [['Ann', 'asmith']], usReaders: ['ann'], people: [['Ann', 'asmith']] });
    expect(summarise(proof)).toEqual([['read-threshold'], 1]);
  });
});

it('recognises a custodian of two seals by an alias', () => {
  const proof = proveSetup({ euSeal: ['Ann'], usSeal: ['asmith'], people: [['Ann', 'asmith']] });
  expect(summarise(proof)).toEqual([['custodians-overlap'], 5]);
});

it('finds a set as small as trying all subsets does', () => {
  const ids = [...'abcdefgh'];
  for (let seed = 0; seed < 200; seed += 1) {
    const next = random(seed);
    const accesses = ['x', 'x', 'y', 'y', 'z'].map((node): ShareReaders => ({
      node,
      kind: 'backup',
      threshold: 1 + Math.floor(next() * 3),
      members: [...ids, ...ids].filter(() => next() < 0.2).map((id) => ({ id, name: id })),
    }));
    const sizes = Array.from({ length: 1 << ids.length }, (_, mask) => ids.filter((_id, bit) => (mask >> bit) & 1))
      .filter((subset) => {
        const open = accesses.filter(
          ({ members, threshold }) => members.filter(({ id }) => subset.includes(id)).length >= threshold,
        );
        return new Set(open.map(({ node }) => node)).size >= 2;
      })
      .map((subset) => subset.length);
    expect(findSmallestColludingSet('gold', 2, accesses)?.size ?? Infinity, `seed ${seed}`).toBe(Math.min(...sizes));
  }
});
