import { describe, expect, it } from 'vitest';
import { playHistories } from './play.ts';

describe('random histories of puts, retries, garbage and kills', { timeout: 120_000 }, () => {
  it('lose no wallet, even without backups', async () => {
    const { failures, recoveries, retirements } = await playHistories(20_001, 100, { backups: false, losses: false });
    expect(failures).toEqual([]);
    expect(recoveries.revert).toBeGreaterThan(0);
    expect(retirements).toBeGreaterThan(200);
  });

  it('lose no wallet with backups when disks and stores are lost too', async () => {
    const { failures, recoveries } = await playHistories(30_001, 100, { backups: true, losses: true });
    expect(failures).toEqual([]);
    expect(recoveries.restore).toBeGreaterThan(10);
  });

  it('lose wallets without backups when disks and stores are lost', async () => {
    const { recoveries } = await playHistories(40_001, 20, { backups: false, losses: true });
    expect(recoveries.lost).toBeGreaterThan(0);
  });
});

describe('random histories of resharings and of decisions to retire', { timeout: 120_000 }, () => {
  it('lose no wallet when nodes die, are stolen, or lose disks and stores', async () => {
    const { failures, reached } = await playHistories(50_001, 50, { kind: 'resharing', backups: true, losses: true });
    expect(failures).toEqual([]);
    expect(Object.keys(reached)).toEqual(
      expect.arrayContaining(['new nodes', 'cancelled', 'going back', 'stolen node', 'decision to retire']),
    );
  });

  it('destroy good shares when people confirm without evidence', async () => {
    const { failures } = await playHistories(60_001, 20, {
      kind: 'resharing',
      backups: false,
      losses: false,
      careless: true,
    });
    expect(failures.join()).toMatch(/destroyed epoch \d+ for epoch/);
  });
});

describe('random histories of a keyring', { timeout: 120_000 }, () => {
  const keyring = { kind: 'keyring', backups: true, losses: true } as const;

  it('lose no record when commands are killed, backups fail, and disks and stores are lost', async () => {
    const { failures, recoveries, reached } = await playHistories(70_001, 150, keyring);
    expect(failures).toEqual([]);
    expect(Object.keys(recoveries)).toEqual(expect.arrayContaining(['restore', 'go back']));
    expect(Object.keys(reached)).toEqual(expect.arrayContaining(['version withheld', 'version destroyed']));
  });

  it('lose records when the program seals with a withheld version', async () => {
    const { failures, recoveries } = await playHistories(80_001, 50, { ...keyring, careless: true });
    expect(failures.join()).toContain('was offered without a backup');
    expect(recoveries.lost).toBeGreaterThan(0);
  });
});
