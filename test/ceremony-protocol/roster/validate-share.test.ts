import { describe, expect, it } from 'vitest';
import { findRejectedShareFingerprints } from '../../../src/ceremony-protocol/roster/validate-share.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';

const roster: Roster = { cluster: 'prod', generation: 2, threshold: 2, seal: 'shamir', shares: [] };
const listed = (fingerprint: string) => ({ holder: 'Alice', fingerprint, generation: 2 });

describe('a set of shares that a server refused', () => {
  it('shows that the roster is old where all of them match it', () => {
    expect([...findRejectedShareFingerprints(roster, [listed('a'), listed('b')], 2)]).toEqual(['a', 'b']);
  });

  it.each([
    ['one may be mistyped', [listed('a'), { generation: 0 }]],
    ['one is of an older generation', [listed('a'), { ...listed('b'), generation: 1 }]],
    ['somebody else gave one', [listed('a')]],
    ['one was given before this ceremony', [listed('a'), undefined]],
  ])('shows nothing where %s', (_why, set) => {
    expect(findRejectedShareFingerprints(roster, set, 2).size).toBe(0);
  });

  it('shows nothing without a roster', () => {
    expect(findRejectedShareFingerprints(undefined, [{ generation: 0 }, { generation: 0 }], 2).size).toBe(0);
  });
});
