import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { SHARE_ENVELOPE_FORMAT } from '../../../src/wallet/shares/envelope.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { parseNodeStatement } from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { copyOf, Crash, makeWorld, shareOf, type WorldNode } from './simulated-wallet.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { MAX_STORED_SHARE_VERSIONS } from '../../../src/wallet/shares/stage-new-share.ts';

const setUp = (crash?: () => boolean) => makeWorld(['north', 'south'], 2, crash);

/** The epochs of which a node has a key, and those of which its store has an envelope. */
const held = ({ disk }: WorldNode): number[][] => [
  [...disk.keys.keys()],
  disk.envelopes.map(({ text }) => parseNodeStatement(SHARE_ENVELOPE_FORMAT, text).header.epoch),
];

describe('an epoch that is given up', { timeout: 60_000 }, () => {
  it('leaves nothing on any node once a later epoch is committed', async () => {
    const { wallet, north, south, carry, stageAll, settle } = setUp();
    await stageAll(1);
    await settle();
    for (let epoch = 2; epoch < 10; epoch += 1) {
      await stageAll(epoch);
      await abandonRefreshOrLostShare(wallet, south.over(), epoch);
      carry();
      await runNextRefreshStep(wallet, north.over());
      expect(north.disk.state?.decided).toEqual({ epoch, decision: 'abandoned' });
    }
    await stageAll(10);
    await settle();
    for (const node of [north, south]) {
      expect(held(node)).toEqual([[10], [10]]);
      expect((await loadSharesAtNodeBoot(wallet, node.over())).shares.map(({ epoch }) => epoch)).toEqual([10]);
    }
  });

  it('is kept until the wallet is past it, whether or not a node has signed it', async () => {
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
      [
        [1, 2],
        [1, 2],
      ],
    ]);
    await stageAll(3);
    await settle();
    expect([held(north), held(south)]).toEqual([
      [[3], [3]],
      [[3], [3]],
    ]);
  });

  it('survives on a node that had committed it, and forgot that with its disk and its store', async () => {
    const { wallet, north, stageAll, settle, carry } = setUp();
    await stageAll(1);
    await settle();
    await stageAll(2);
    const beforeCommit = copyOf(north.disk);
    await settle();
    Object.assign(north.disk, beforeCommit);
    await abandonRefreshOrLostShare(wallet, north.over(), 2);
    await runNextRefreshStep(wallet, north.over());
    carry();
    expect((await loadSharesAtNodeBoot(wallet, north.over())).shares[0]).toMatchObject({
      epoch: 2,
      share: shareOf('north', 2),
    });
  });

  it('gives way, oldest first, when the store is full', async () => {
    const { wallet, south, stageOne, move } = setUp();
    await move(1);
    for (let epoch = 2; epoch <= MAX_STORED_SHARE_VERSIONS + 2; epoch += 1) {
      await stageOne(south, epoch);
      await abandonRefreshOrLostShare(wallet, south.over(), epoch);
    }
    const [keys = [], envelopes] = held(south);
    expect(envelopes).toEqual(keys);
    expect([keys.length, ...keys.slice(0, 2)]).toEqual([MAX_STORED_SHARE_VERSIONS, 1, 4]);
  });

  it('is one that follows another than the committed one', async () => {
    const { wallet, north, south, stageAll, settle } = setUp();
    await stageAll(1);
    await settle();
    await stageAll(2);
    await stageAll(3); // follows epoch 1, too
    await settle(5);
    for (const node of [north, south]) {
      expect(node.disk.state?.decided).toEqual({ epoch: 3, decision: 'abandoned' });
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
        for (const node of [north, south])
          expect((await loadSharesAtNodeBoot(wallet, node.over())).shares.map(({ epoch }) => epoch)).toEqual([1]);
        await stageAll(4);
        await settle();
        for (const node of [north, south]) expect(held(node)).toEqual([[4], [4]]);
      }),
      { numRuns: 8 },
    );
  });
});
