import { describe, expect, it } from 'vitest';
import { describeRosterChanges } from '../../../src/custodian/commands/joining/confirm-ceremony-overview.ts';
import type { CeremonyInvitation } from '../../../src/ceremony-protocol/messages/invitation.ts';
import {
  describeWhyShareIsRequested,
  isOldShareRejectionTest,
} from '../../../src/custodian/joining/consent-to-submit-share.ts';
import { rosterOf } from '../../support/desk.ts';
import { anInvitation } from '../../ceremony/remote/samples.ts';

const shares = (byte: string): string[] => ['01', '02', '03'].map((x) => byte.repeat(32) + x);
const oldRoster = rosterOf(shares('a1'), { cluster: 'prod', threshold: 2 });
const newRoster = rosterOf(shares('b2'), { cluster: 'prod', threshold: 2, generation: 2 });

describe('the consent to test the old share', () => {
  const task = { give: 'rotation', nonce: 'a-nonce-1', purpose: 'rotate-root-key', use: 'drill' } as const;
  const retire = anInvitation({ task, step: { number: '9', id: 'retire', title: 'retire' }, roster: oldRoster });
  const covers = (changes: Partial<CeremonyInvitation>): boolean =>
    isOldShareRejectionTest({ ...retire, ...changes }, 'Alice Example', oldRoster.shares[0]!.fingerprint.sha256);

  it('covers the drill with that share', () => {
    expect(covers({})).toBe(true);
  });

  it.each<[string, Partial<CeremonyInvitation>]>([
    ['the new share', { roster: newRoster }],
    ['a rotation', { task: { ...task, use: 'rotation' } }],
    ['a root token', { task: { give: 'root-token', nonce: task.nonce } }],
    ['another step', { step: { number: '2', id: 'collect', title: 'retire' } }],
  ])('does not cover %s', (_, changes) => {
    expect(covers(changes)).toBe(false);
  });
});

it('names the use of a share by the task, whatever the title says', () => {
  const step = { number: '2', id: 'drill', title: 'a harmless drill' };
  expect(describeWhyShareIsRequested(anInvitation({ step, task: { give: 'root-token', nonce: 'a-nonce-1' } }))).toMatch(
    /root token/,
  );
});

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
