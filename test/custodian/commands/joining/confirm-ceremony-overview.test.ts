import { describe, it, expect } from 'vitest';
import { describeRosterChanges } from '../../../../src/custodian/commands/joining/confirm-ceremony-overview.ts';
import { rosterOf } from '../../../support/desk.ts';

const oldRoster = rosterOf(
  ['01', '02', '03'].map((x) => 'a1'.repeat(32) + x),
  { cluster: 'prod', threshold: 2 },
);

describe('the overview of a rotation', () => {
  const pgp = (index: number): string => index.toString().repeat(40);
  const roster = { ...oldRoster, shares: oldRoster.shares.map((entry, index) => ({ ...entry, pgp: pgp(index) })) };
  const custodians = roster.shares.map((entry) => ({ name: entry.holder, pgp: { fingerprint: entry.pgp } }));

  it('lists no change if the roster has the same custodians and keys', () => {
    expect(describeRosterChanges({ threshold: 2, custodians }, roster)).toEqual([]);
  });

  it('lists a swapped SSH key, but not one that the script leaves out', () => {
    const ssh = (letter: string): string => `SHA256:${letter.repeat(43)}`;
    const withSsh = { ...roster, shares: roster.shares.map((entry) => ({ ...entry, ssh: ssh('A') })) };
    const [alice, bo, cleo] = custodians;
    const swapped = [{ ...alice, ssh: { fingerprint: ssh('A') } }, { ...bo, ssh: { fingerprint: ssh('B') } }, cleo];
    expect(describeRosterChanges({ threshold: 2, custodians: swapped }, withSsh)).toEqual([
      'keys that differ from your roster: Bo Example',
    ]);
  });

  it('lists a new custodian, a swapped key, a removed holder and another threshold', () => {
    const swapped = [custodians[0], { name: 'Bo Example', pgp: { fingerprint: pgp(8) } }, { name: 'Mallory' }];
    expect(describeRosterChanges({ threshold: 3, custodians: swapped }, roster)).toEqual([
      'new custodians: Mallory',
      'keys that differ from your roster: Bo Example',
      'no new share for Cleo Example',
      'the threshold was 2',
    ]);
  });
});
