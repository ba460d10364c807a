import { describe, expect, it } from 'vitest';
import {
  getLatestBackup,
  hasReportedBackup,
  publishBackupReport,
  publishTrialRestore,
} from '../../../src/wallet/shares/backup-reports.ts';
import { sha256OfText } from '../../../src/wallet/shares/envelope.ts';
import { serialiseShareStatusStatements } from '../../../src/wallet/shares/kv-store.ts';
import { mergeShareStatusStatements } from '../../../src/wallet/shares/merge-share-status-statements.ts';
import {
  type BackupReport,
  computeWalletState,
  type ShareEpochState,
  type Wallet,
} from '../../../src/wallet/shares/share-version-state.ts';
import { syncShareStatusStatements } from '../../../src/wallet/shares/sync-share-status-statements.ts';
import { makeWorld } from './simulated-wallet.ts';

const HASH = '0'.repeat(64);
const OTHER_HASH = '1'.repeat(64);
const onDay = (day: number): string => new Date(Date.UTC(2027, 0, day)).toISOString();

async function setUp() {
  const { wallet, all, north, south, stageOne, settle } = makeWorld(['north', 'south'], 2);
  for (const node of all) await stageOne(node, 1);
  await settle();
  const readEpoch = (pinned: Wallet = wallet) =>
    computeWalletState(
      pinned,
      mergeShareStatusStatements(pinned, ...all.map(({ disk }) => disk.statements)),
    ).epochs.get(1) as ShareEpochState;
  const subject = { wallet: wallet.name, epoch: 1, commit: sha256OfText(readEpoch().commit ?? ''), manifest: HASH };
  const report = (day: number, more: Partial<BackupReport> = {}, node = north) =>
    publishBackupReport(wallet, node.over(), {
      ...subject,
      time: onDay(day),
      custodians: HASH,
      copies: [{ offDisk: true }],
      drills: [],
      ...more,
    });
  const sync = () =>
    syncShareStatusStatements(
      wallet,
      all.map((node) => ({ node: node.over().name, store: node.over().store })),
    );
  const latest = (pinned: Wallet = wallet) => getLatestBackup(pinned, readEpoch(pinned), 'north');
  return { wallet, north, south, subject, readEpoch, report, sync, latest };
}

describe("a node's backup reports", () => {
  it('do not make any store grow when they are renewed', async () => {
    const { north, south, report, sync, latest } = await setUp();
    const sizes = new Set<string>();
    for (let day = 1; day <= 5; day += 1) {
      for (const node of [north, south]) await report(day, { manifest: String(day).repeat(64) }, node);
      await sync();
      sizes.add(`${north.disk.statements.length} ${south.disk.statements.length}`);
    }
    expect(sizes.size).toBe(1);
    expect(latest()?.time).toBe(onDay(5));
  });

  it("keep their order after a rollback of the node's store or clock", async () => {
    const { north, south, report, sync, latest } = await setUp();
    const snapshot = north.disk.statements;
    await report(1, {}, south);
    for (const day of [1, 2, 3]) await report(day);
    await sync();
    north.disk.statements = snapshot;
    await report(4);
    expect(latest()?.time).toBe(onDay(4));
    await report(2);
    expect(latest()?.time).toBe(onDay(2));
  });

  it('are withdrawn by a read-back that finds no copy', async () => {
    const { wallet, readEpoch, report, latest } = await setUp();
    await report(1);
    await report(2, { copies: [] });
    expect([latest(), hasReportedBackup(wallet, readEpoch(), 'north')]).toEqual([undefined, false]);
    await report(3);
    expect(hasReportedBackup(wallet, readEpoch(), 'north')).toBe(true);
  });

  it('reach a node that runs an older version only in the undated form', async () => {
    const { wallet, north, south, report, sync } = await setUp();
    await report(1);
    await sync();
    expect((await sync()).lacks.get('south')).toBe(0);
    expect(south.disk.statements.map(({ kind }) => kind)).not.toContain('read-back');
    const seen = computeWalletState(wallet, south.disk.statements).epochs.get(1) as ShareEpochState;
    expect(hasReportedBackup(wallet, seen, 'north')).toBe(true);
    expect(getLatestBackup(wallet, seen, 'north')).toEqual({
      time: undefined,
      copies: [{ offDisk: true }],
      drills: [],
    });
    expect(serialiseShareStatusStatements(north.disk.statements).statements).not.toContain('"kind":"read-back"');
  });

  it('count only for the current custodians and the listed copies', async () => {
    const { wallet, report, latest } = await setUp();
    await report(1, { copies: [{ offDisk: true, region: 'ch', listed: HASH }, { offDisk: false }] });
    expect(latest({ ...wallet, listedCopies: new Map([['north', [HASH]]]) })?.copies).toHaveLength(2);
    expect(latest({ ...wallet, listedCopies: new Map([['north', []]]) })?.copies).toEqual([{ offDisk: false }]);
    expect(latest({ ...wallet, backups: new Map([['north', OTHER_HASH]]) })).toBeUndefined();
    expect(latest({ ...wallet, backups: new Map() })).toBeUndefined();
  });

  it('come with the last trial restore of that very backup', async () => {
    const { wallet, north, subject, report, latest } = await setUp();
    for (const [day, manifest] of [
      [1, HASH],
      [2, HASH],
      [3, '2'.repeat(64)],
    ] as const)
      await publishTrialRestore(wallet, north.over(), {
        ...subject,
        manifest,
        time: onDay(day),
        custodians: ['Ann', 'Bo'],
      });
    await report(4);
    expect(latest()?.trial).toEqual({ time: onDay(2), custodians: ['Ann', 'Bo'] });
    await report(5, { manifest: OTHER_HASH });
    expect(latest()).not.toHaveProperty('trial');
  });
});
