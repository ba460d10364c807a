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
