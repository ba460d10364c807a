import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { SHARE_ENVELOPE_FORMAT } from '../../../src/wallet/shares/envelope.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { parseNodeStatement } from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { Crash, makeWorld, type WorldNode } from './simulated-wallet.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';

const setUp = (crash?: () => boolean) => makeWorld(['north', 'south'], 2, crash);

/** The epochs of which a node has a key, and those of which its store has an envelope. */
const held = ({ disk }: WorldNode): number[][] => [
  [...disk.keys.keys()],
  disk.envelopes.map(({ text }) => parseNodeStatement(SHARE_ENVELOPE_FORMAT, text).header.epoch),
];

describe('an epoch that is given up', { timeout: 60_000 }, () => {
  it('leaves nothing on any node', async () => {
    const { wallet, north, south, carry, stageAll, settle } = setUp();
    await stageAll(1);
    await settle();
    for (let epoch = 2; epoch < 10; epoch += 1) {
      await stageAll(epoch);
      await abandonRefreshOrLostShare(wallet, south.over(), epoch);
      expect(held(south)).toEqual([[1], [1]]);
      carry();
      await runNextRefreshStep(wallet, north.over());
      expect(held(north)).toEqual([[1], [1]]);
    }
    await stageAll(10);
    await settle();
    for (const node of [north, south]) {
      expect(held(node)).toEqual([[10], [10]]);
      expect((await loadSharesAtNodeBoot(wallet, node.over())).shares.map(({ epoch }) => epoch)).toEqual([10]);
    }
  });

  it('is kept by who has signed it, until the wallet is past it', async () => {
    const { wallet, north, south, carry, stageAll, settle } = setUp();
    await stageAll(1);
    await settle();
    await stageAll(2);
    carry();
    await runNextRefreshStep(wallet, north.over());
    await abandonRefreshOrLostShare(wallet, south.over(), 2);
    await settle();
    expect([held(north), held(south)]).toEqual([
      [
        [1, 2],
        [1, 2],
      ],
      [[1], [1]],
    ]);
    await stageAll(3);
    await settle();
    expect([held(north), held(south)]).toEqual([
      [[3], [3]],
      [[3], [3]],
    ]);
  });

  it('is one that follows another than the committed one', async () => {
    const { wallet, north, south, stageAll, settle } = setUp();
    await stageAll(1);
    await settle();
    await stageAll(2);
    await stageAll(3); // follows epoch 1, too
    await settle(5);
    for (const node of [north, south]) {
      expect(held(node)).toEqual([[2], [2]]);
      expect((await loadSharesAtNodeBoot(wallet, node.over())).shares.map(({ epoch }) => epoch)).toEqual([2]);
    }
    await stageAll(4);
    await settle();
    expect(held(north)).toEqual([[4], [4]]);
  });

  it('is not given up for a later one while its commit record is signed and open', async () => {
    const { wallet, north, south, carry, stageAll } = setUp();
    await stageAll(1);
    carry();
    await runNextRefreshStep(wallet, north.over());
    await expect(abandonRefreshOrLostShare(wallet, north.over(), 2)).rejects.toMatchObject({ code: 'epoch-conflict' });
    await abandonRefreshOrLostShare(wallet, south.over(), 1);
    carry();
    await abandonRefreshOrLostShare(wallet, north.over(), 2);
    expect(north.disk.state?.decided).toEqual({ epoch: 2, decision: 'abandoned' });
  });

  it('is gone in the end wherever its nodes were killed', async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(fc.nat(12), { minLength: 1, maxLength: 2 }), async (deaths) => {
        let left = Infinity;
        const { wallet, north, south, stageAll, settle } = setUp(() => (left -= 1) < 0);
        await stageAll(1);
        await settle();
        for (const [at, death] of deaths.entries()) {
          for (const work of [
            () => stageAll(2 + at),
            () => abandonRefreshOrLostShare(wallet, south.over(), 2 + at),
            () => runNextRefreshStep(wallet, south.over()),
            () => runNextRefreshStep(wallet, north.over()),
          ]) {
            left = death;
            await work().catch((error: unknown) => {
              if (!(error instanceof Crash)) throw error;
            });
            left = Infinity;
            await work().catch(() => undefined);
          }
          await abandonRefreshOrLostShare(wallet, south.over(), 2 + at);
        }
        await settle();
        for (const node of [north, south]) {
          expect(held(node)).toEqual([[1], [1]]);
          expect((await loadSharesAtNodeBoot(wallet, node.over())).shares.map(({ epoch }) => epoch)).toEqual([1]);
        }
      }),
      { numRuns: 8 },
    );
  });
});
