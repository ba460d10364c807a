import { describe, expect, it } from 'vitest';
import { createRosterForNewShares, renderRoster } from '../../../src/ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { findSnapshotRoster } from '../../../src/ceremony/snapshot/find-custodian-roster.ts';
import { rosterOf } from '../../support/desk.ts';

function roster(seed: number, count: number, threshold: number): Roster {
  const shares = Array.from({ length: count }, (_, index) => `${`${seed}${index}`.repeat(32)}0${index + 1}`);
  return rosterOf(shares, { cluster: 'prod', threshold });
}

const rotate = (from: Roster, to: Roster): Roster =>
  createRosterForNewShares(from, to.shares, { threshold: to.threshold, leaveUnlisted: true });

const FIRST = roster(1, 3, 2);
const SECOND = rotate(FIRST, roster(2, 5, 3));
/** Its shares were proved on 2027-01-12. */
const THIRD = rotate(SECOND, roster(3, 5, 3));

const snapshot = (shares: number, threshold: number, taken = '2027-01-01T00:00:00Z', seal = 'shamir') => ({
  seal,
  quorum: { shares, threshold },
  taken,
});

describe('findSnapshotRoster', () => {
  it("rebuilds the only generation with the snapshot's number of shares, as claimed", () => {
    const found = findSnapshotRoster(snapshot(3, 2), { current: THIRD });
    expect(found).toMatchObject({
      generation: 1,
      threshold: 2,
      previous: [],
      shares: FIRST.shares.map(({ holder, fingerprint }) => ({ holder, fingerprint, status: 'claimed' })),
    });
    expect(found && renderRoster(found)).toContain('generation: 1');
  });

  it('does not guess between generations that fit equally', () => {
    expect(() => findSnapshotRoster(snapshot(5, 3), { current: THIRD })).toThrow(
      'several share generations in the roster: 3, 2',
    );
    expect(() => findSnapshotRoster(snapshot(5, 3, '2027-01-12T10:05:00Z'), { current: THIRD })).toThrow('several');
    expect(findSnapshotRoster(snapshot(5, 3), { current: THIRD, generation: 2 })?.generation).toBe(2);
  });

  it("takes the current generation for the cluster's current keys, and for a snapshot well after its proof", () => {
    expect(findSnapshotRoster(snapshot(5, 3), { current: THIRD, hasCurrentKeys: true })).toEqual(THIRD);
    expect(findSnapshotRoster(snapshot(5, 3, '2027-02-01T00:00:00Z'), { current: THIRD })).toEqual(THIRD);
  });

  it("takes the manifest's roster, also where none is kept, unless another generation is named", () => {
    expect(findSnapshotRoster(snapshot(5, 3), { current: THIRD, fromManifest: SECOND })).toEqual(SECOND);
    expect(findSnapshotRoster(snapshot(5, 3), { current: undefined, fromManifest: SECOND })).toEqual(SECOND);
    expect(findSnapshotRoster(snapshot(5, 3), { current: THIRD, fromManifest: SECOND, generation: 3 })).toEqual(THIRD);
  });

  it('never assumes a roster that was in doubt when the snapshot was saved', () => {
    expect(() => findSnapshotRoster(snapshot(3, 2), { current: FIRST, doubted: FIRST })).toThrow(
      'keys changed before the snapshot',
    );
    expect(findSnapshotRoster(snapshot(3, 2), { current: FIRST, doubted: FIRST, generation: 1 })).toEqual(FIRST);
    expect(findSnapshotRoster(snapshot(5, 3), { current: THIRD, doubted: SECOND })).toEqual(THIRD);
  });

  it('counts shares that were never enrolled as unlisted', () => {
    const current = rotate({ ...FIRST, shares: FIRST.shares.slice(0, 2), unlisted: 1 }, roster(2, 5, 3));
    expect(findSnapshotRoster(snapshot(3, 2), { current })).toMatchObject({ generation: 1, unlisted: 1 });
  });

  it('turns recovery shares back into unseal shares for a snapshot from before a seal migration', () => {
    expect(findSnapshotRoster(snapshot(3, 2), { current: { ...FIRST, seal: 'recovery' } })).toEqual(FIRST);
  });

  it('refuses a roster that contradicts the snapshot', () => {
    expect(() => findSnapshotRoster(snapshot(7, 6), { current: THIRD })).toThrow('no share generation in the roster');
    expect(() => findSnapshotRoster(snapshot(3, 2), { current: THIRD, named: SECOND })).toThrow(
      'the specified roster does not match',
    );
    expect(() => findSnapshotRoster(snapshot(3, 2), { current: THIRD, generation: 3 })).toThrow(
      'no share generation 3 with that threshold and count',
    );
  });
});
