import { expect, it } from 'vitest';
import { omitUndefined } from '../../../../src/core/omit-undefined.ts';
import {
  describeMigrationStatus,
  isPeerOnNewSeal,
  type SealMigrationStatus,
  fetchMigrationStatus,
  MIGRATION_STAGE_CHECK_CODE,
} from '../../../../src/ceremony/kinds/migrate-seal/migration-status.ts';
import type { RecordLine } from '../../../../src/record/events.ts';
import { QuorateError } from '../../../../src/core/errors.ts';
import type { Peer } from '../../../../src/vault/cluster/peer.ts';

const OPEN: SealMigrationStatus = { kind: 'open', type: 'pkcs11', pending: false, leads: false };
const SAME = { from: 'pkcs11', to: 'pkcs11' };

type Stage = readonly [peer: string, state: string, migration?: boolean];

/** What was recorded of peers at one stage after the other. */
const stages = (states: readonly Stage[]): RecordLine[] =>
  states.map(
    ([peer, state, migration], seq) =>
      ({
        ...{ v: 1, seq, event: 'check', code: MIGRATION_STAGE_CHECK_CODE, ok: true, finding: state },
        facts: { peer, 'actual state': state, ...omitUndefined({ 'actual migration': migration }) },
      }) as unknown as RecordLine,
  );

const over = (...states: readonly Stage[]): boolean =>
  isPeerOnNewSeal({ events: stages(states) }, { name: 'a' }, OPEN, SAME);

it('takes an open peer for one with the new seal of the same type only once it was shut for the migration, and opened', () => {
  expect(over(['a', 'sealed', true], ['a', 'open', false])).toBe(true);
  // The shares were not given yet: opened by the old seal, with the old configuration.
  expect(over(['a', 'sealed', true])).toBe(false);
  expect(over(['a', 'open', false], ['a', 'sealed', true])).toBe(false);
  expect(over(['a', 'sealed', false], ['a', 'open', false])).toBe(false);
  expect(over(['b', 'sealed', true], ['b', 'open', false])).toBe(false);
  expect(over(['a', 'sealed', true], ['b', 'open', false])).toBe(false);
  expect(over()).toBe(false);
});

it('believes a peer whose new seal is of another type', () => {
  expect(isPeerOnNewSeal({ events: [] }, { name: 'a' }, OPEN, { from: 'shamir', to: 'pkcs11' })).toBe(true);
  expect(isPeerOnNewSeal({ events: [] }, { name: 'a' }, OPEN, { from: 'pkcs11', to: 'transit' })).toBe(false);
});

it('tells a peer that could not put the keys under its new seal from one that waits to', async () => {
  const errors = ['barrier seal type of "shamir" does not match loaded type of "pkcs11"'];
  const looksLike = async (leader: () => Promise<{ readonly isSelf: boolean }>): Promise<SealMigrationStatus> => {
    const session = (): object => ({ request: () => Promise.resolve({ status: 500, errors }) });
    const peer = { name: 'a', session, leader } as unknown as Peer;
    return fetchMigrationStatus({ signal: new AbortController().signal }, peer);
  };
  const waits = await looksLike(() => Promise.resolve({ isSelf: false }));
  expect(waits).toEqual({ kind: 'open', type: 'pkcs11', pending: true, leads: false });
  const failed = await looksLike(() => Promise.reject(new QuorateError('sealed', 'a is sealed and knows no leader')));
  expect(describeMigrationStatus(failed)).toBe('sealed itself, because it cannot encrypt with its new seal (pkcs11)');
});
