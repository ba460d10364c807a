// Servers: none
import { expect, it } from 'vitest';
import { playHistories } from './play.ts';

const HISTORIES = 10_000;

it('a wallet with backups can sign after each of 10,000 histories with lost disks and stores', async ({ annotate }) => {
  const { failures, recoveries, retirements } = await playHistories(1, HISTORIES, {
    backups: true,
    losses: true,
  });
  expect(failures.slice(0, 10)).toEqual([]);
  // Every way of recovery was needed, and epochs were destroyed all along.
  expect(Object.keys(recoveries).sort()).toEqual(['go back', 'none needed', 'republish', 'restore', 'revert']);
  expect(retirements).toBeGreaterThan(HISTORIES);
  await annotate(JSON.stringify({ recoveries, retirements }));
}, 3_600_000);
