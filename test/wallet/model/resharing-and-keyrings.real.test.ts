// Servers: none
import { expect, it } from 'vitest';
import { playHistories } from './play.ts';

const TIMEOUT_MS = 3_600_000;

it(
  'a wallet can sign after each of 2,000 histories of resharings and losses',
  { timeout: TIMEOUT_MS },
  async ({ annotate }) => {
    const { failures, ...counts } = await playHistories(1, 2000, { kind: 'resharing', backups: true, losses: true });
    expect(failures.slice(0, 10)).toEqual([]);
    expect(Object.keys(counts.recoveries).sort()).toEqual([
      'go back',
      'none needed',
      'republish',
      'reshare',
      'restore',
      'retired',
      'revert',
      'undo the edit',
    ]);
    expect(Object.keys(counts.reached).sort()).toEqual([
      'cancelled',
      'dead node',
      'decision to retire',
      'finished',
      'going back',
      'new nodes',
      'stolen node',
    ]);
    await annotate(JSON.stringify(counts));
  },
);

it(
  'a keyring opens its records after each of 5,000 histories with losses',
  { timeout: TIMEOUT_MS },
  async ({ annotate }) => {
    const { failures, ...counts } = await playHistories(1, 5000, { kind: 'keyring', backups: true, losses: true });
    expect(failures.slice(0, 10)).toEqual([]);
    expect(Object.keys(counts.recoveries).sort()).toEqual([
      'abandon',
      'go back',
      'none needed',
      'republish',
      'restore',
    ]);
    expect(counts.reached['version destroyed']).toBeGreaterThan(100);
    await annotate(JSON.stringify(counts));
  },
);
