import { ed25519 } from '@noble/curves/ed25519.js';
import { bytesToHex, hexToBytes } from '@noble/curves/utils.js';
import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../../src/core/errors.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { publishBackupReport } from '../../../src/wallet/shares/backup-reports.ts';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { sha256OfText } from '../../../src/wallet/shares/envelope.ts';
import {
  type ShareEpochState,
  computeWalletState,
  type Wallet,
} from '../../../src/wallet/shares/share-version-state.ts';
import { republishShareCommitRecord } from '../../../src/wallet/shares/node-state.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { confirmNewSharesWork } from '../../../src/wallet/shares/confirm-new-and-retire-old-shares.ts';
import { prepareShareRevert } from '../../../src/wallet/shares/stage-new-share.ts';
import { computeWalletStatus } from '../../../src/wallet/shares/status.ts';
import { copyOf, makeWorld, relay, shareOf, type WorldNode } from './simulated-wallet.ts';

const { secretKey, publicKey } = ed25519.keygen();
const KEY = bytesToHex(publicKey);
const HASH = '0'.repeat(64);
const DECISION = { type: 'decision', by: 'Ann', reason: 'tested', time: '2027-01-12T09:00:00.000Z' } as const;

/** A wallet without a verifier, whose shares quorate cannot check. */
function setUp(more: Partial<Wallet> = {}, names: readonly ('east' | 'north' | 'south')[] = ['north', 'south']) {
  const world = makeWorld(names, 2, undefined, more);
  const { wallet, all, north, stageOne, settle } = world;
  const move = async (epoch: number, commitment = [KEY]): Promise<void> => {
    for (const node of all) await stageOne(node, epoch, { commitment });
    await settle();
  };
  /** Boots a node, and signs its challenge. */
  const testSign = async (node: WorldNode, key = secretKey): Promise<{ signature: string }> => {
    const [{ challenge }] = (await loadSharesAtNodeBoot(wallet, node.over())).shares;
    return { signature: bytesToHex(ed25519.sign(hexToBytes(challenge), key)) };
  };
  const held = (): number[][] => all.map(({ disk }) => [...disk.keys.keys()]);
  const status = () => computeWalletStatus(wallet, computeWalletState(wallet, north.disk.statements));
  return { ...world, move, testSign, held, status };
}

const fails = (promise: Promise<unknown>, code: string) => expect(promise).rejects.toMatchObject({ code });

describe('epochs without evidence', () => {
  it('are committed, and all earlier ones are kept', async () => {
    const { move, held, status } = setUp();
    for (const epoch of [1, 2, 3, 4]) await move(epoch);
    expect(held()).toEqual([
      [1, 2, 3, 4],
      [1, 2, 3, 4],
    ]);
    expect(status()).toMatchObject({
      committed: 4,
      settled: true,
      kept: { first: 1, last: 3 },
      advice: [{ code: 'epoch-kept' }],
    });
  });

  it('are reported from the last retirement on', async () => {
    const { wallet, all, move, settle, status } = setUp();
    for (const epoch of [1, 2]) await move(epoch);
    for (const node of all) await confirmNewSharesWork(wallet, node.over(), DECISION);
    await settle();
    for (const epoch of [3, 4, 5]) await move(epoch);
    expect(status().kept).toEqual({ first: 2, last: 4 });
  });

  it('are not confirmed by a verifier that never sees a share', async () => {
    const { move, held } = setUp({ verifier: { program: '/bin/true', readsShare: false } });
    for (const epoch of [1, 2]) await move(epoch);
    expect(held()).toEqual([
      [1, 2],
      [1, 2],
    ]);
  });

  it("stay while only one node's people have decided", async () => {
    const { wallet, north, move, settle, held } = setUp();
    for (const epoch of [1, 2]) await move(epoch);
    await confirmNewSharesWork(wallet, north.over(), DECISION);
    await settle();
    expect(held()).toEqual([
      [1, 2],
      [1, 2],
    ]);
  });
});

describe('a test signature', () => {
  it('retires the earlier epochs once every node has been given it', async () => {
    const { wallet, north, south, move, settle, testSign, held } = setUp();
    for (const epoch of [1, 2, 3]) await move(epoch);
    await confirmNewSharesWork(wallet, north.over(), await testSign(north));
    await settle();
    expect(held()).toEqual([
      [1, 2, 3],
      [1, 2, 3],
    ]);
    await confirmNewSharesWork(wallet, south.over(), await testSign(south));
    await settle();
    expect(held()).toEqual([[3], [3]]);
  });

  it('says nothing about a spare node', async () => {
    const { wallet, all, east, north, south, move, settle, testSign, held } = setUp({}, ['east', 'north', 'south']);
    for (const epoch of [1, 2]) await move(epoch);
    await loadSharesAtNodeBoot(wallet, east.over());
    for (const node of [north, south]) await confirmNewSharesWork(wallet, node.over(), await testSign(node));
    await settle();
    expect(held()).toEqual(all.map(() => [1, 2]));
    await confirmNewSharesWork(wallet, east.over(), await testSign(east));
    await settle();
    expect(held()).toEqual(all.map(() => [2]));
  });

  it('is refused for another key, and for another epoch', async () => {
    const { wallet, north, move, testSign } = setUp();
    await move(1);
    const old = await testSign(north);
    await move(2);
    await fails(
      confirmNewSharesWork(wallet, north.over(), await testSign(north, ed25519.keygen().secretKey)),
      'signature-invalid',
    );
    await fails(confirmNewSharesWork(wallet, north.over(), old), 'signature-invalid');
    await expect(confirmNewSharesWork(wallet, north.over(), await testSign(north))).resolves.toMatchObject({
      epoch: 2,
    });
  });

  it('that was made before a boot stays refused after it', async () => {
    const { wallet, north, south, move, testSign } = setUp();
    for (const epoch of [1, 2]) await move(epoch);
    const early = await testSign(south);
    await fails(confirmNewSharesWork(wallet, north.over(), early), 'signature-invalid');
    await loadSharesAtNodeBoot(wallet, north.over());
    await fails(confirmNewSharesWork(wallet, north.over(), early), 'signature-invalid');
  });

  it('does not count under a key that an earlier epoch does not name, unless that key is pinned', async () => {
    const { wallet, north, move, testSign } = setUp();
    await move(1, []);
    for (const epoch of [2, 3]) await move(epoch);
    await fails(confirmNewSharesWork(wallet, north.over(), await testSign(north)), 'commitment-mismatch');
    const pinned = { ...wallet, publicKey: KEY };
    await expect(confirmNewSharesWork(pinned, north.over(), await testSign(north))).resolves.toMatchObject({
      epoch: 3,
    });
  });
});

describe('retirement', () => {
  const VERIFIER = { verifier: { program: '/bin/true', readsShare: true } };

  it('waits for a backup of every node, made for its present custodians', async () => {
    const { wallet, north, south, move, settle, held } = setUp({ ...VERIFIER, backups: new Map([['south', HASH]]) });
    for (const epoch of [1, 2]) await move(epoch);
    expect(await runNextRefreshStep(wallet, north.over())).toEqual({ did: 'nothing', waitsFor: 'backups' });
    await fails(confirmNewSharesWork(wallet, north.over(), DECISION), 'backup-missing');
    const { commit = '' } = computeWalletState(wallet, south.disk.statements).epochs.get(2) as ShareEpochState;
    const report = {
      wallet: wallet.name,
      epoch: 2,
      commit: sha256OfText(commit),
      manifest: HASH,
      copies: [{ offDisk: true }],
      // Retirement does not depend on a report's age.
      time: '2020-01-12T09:00:00.000Z',
      drills: [],
    };
    await publishBackupReport(wallet, south.over(), { ...report, custodians: '1'.repeat(64) });
    await settle();
    expect(held()).toEqual([
      [1, 2],
      [1, 2],
    ]);
    await publishBackupReport(wallet, south.over(), { ...report, custodians: HASH });
    await settle();
    expect(held()).toEqual([[2], [2]]);
  });

  async function allConfirmed() {
    const world = setUp(VERIFIER);
    await world.move(1);
    for (const node of world.all) await world.stageOne(node, 2, { commitment: [KEY] });
    await world.settle(3);
    return world;
  }

  it('does not happen on a node whose backup cannot be read again', async () => {
    const { wallet, north, held } = await allConfirmed();
    const backUp = () => Promise.reject(new QuorateError('file-missing', 'not mounted'));
    await fails(runNextRefreshStep(wallet, { ...north.over(), backUp }), 'file-missing');
    expect(held()[0]).toEqual([1, 2]);
  });

  it('stops on all nodes when one has lost its share since it confirmed', async () => {
    const { wallet, north, settle, held, status } = await allConfirmed();
    north.disk.envelopes = north.disk.envelopes.slice(0, 1);
    expect(await runNextRefreshStep(wallet, north.over())).toEqual({ did: 'lost', epoch: 2 });
    await settle();
    expect(held()).toEqual([
      [1, 2],
      [1, 2],
    ]);
    expect(status().nodes[0]).toMatchObject({ acknowledged: [1], lost: [2] });
  });

  it('stops once a node is going back', async () => {
    const { wallet, north, settle, held } = await allConfirmed();
    await prepareShareRevert(wallet, north.over(), 1);
    await settle();
    expect(held()).toEqual([
      [1, 2, 3],
      [1, 2],
    ]);
  });

  it('never meets a share that the verifier refuses, because that epoch is not signed', async () => {
    const { wallet, all, north, move, stageOne, carry } = setUp(VERIFIER);
    await move(1);
    for (const node of all) await stageOne(node, 2, { commitment: [KEY] });
    carry();
    const verify = () => Promise.reject(new QuorateError('commitment-mismatch', 'refused'));
    await fails(runNextRefreshStep(wallet, { ...north.over(), verify }), 'commitment-mismatch');
    expect(computeWalletState(wallet, north.disk.statements).epochs.get(2)?.votes.size).toBe(0);
  });
});

describe('going back', () => {
  it('takes all nodes, and gives them the earlier shares as a new epoch', async () => {
    const { wallet, north, south, move, settle } = setUp();
    for (const epoch of [1, 2, 3]) await move(epoch);
    await prepareShareRevert(wallet, north.over(), 1);
    await settle();
    expect((await loadSharesAtNodeBoot(wallet, north.over())).shares).toMatchObject([{ epoch: 3 }]);
    await prepareShareRevert(wallet, south.over(), 1);
    await settle();
    expect((await loadSharesAtNodeBoot(wallet, north.over())).shares).toMatchObject([
      { epoch: 4, share: shareOf('north', 1) },
    ]);
    expect(await prepareShareRevert(wallet, north.over(), 1)).toMatchObject({ epoch: 4 });
  });

  it('can be repeated after a node has lost its share of the first revert', async () => {
    const { wallet, all, north, move, settle } = setUp();
    const revert = async (): Promise<void> => {
      for (const node of all) await prepareShareRevert(wallet, node.over(), 1);
      await settle();
    };
    for (const epoch of [1, 2]) await move(epoch);
    await revert();
    north.disk.keys.delete(3);
    expect(await runNextRefreshStep(wallet, north.over())).toEqual({ did: 'lost', epoch: 3 });
    await settle();
    await revert();
    for (const node of all)
      expect((await loadSharesAtNodeBoot(wallet, node.over())).shares).toMatchObject([{ epoch: 4 }]);
  });

  it('is not committed when the nodes go to different epochs', async () => {
    const { wallet, north, south, move, settle } = setUp();
    for (const epoch of [1, 2, 3]) await move(epoch);
    await prepareShareRevert(wallet, north.over(), 1);
    await prepareShareRevert(wallet, south.over(), 2);
    await fails(settle(), 'epoch-conflict');
  });

  it('cannot be caused by a store that is rolled back, although the earlier key is kept', async () => {
    const { wallet, north, move } = setUp();
    await move(1);
    const { envelopes, statements } = copyOf(north.disk);
    await move(2);
    await fails(
      loadSharesAtNodeBoot(wallet, north.over({ ...copyOf(north.disk), envelopes, statements })),
      'epoch-stale',
    );
    await fails(loadSharesAtNodeBoot(wallet, north.over({ ...copyOf(north.disk), envelopes })), 'share-undecryptable');
  });

  it('works after the only store with the commit record was rolled back', async () => {
    const { wallet, all, north, south, move, stageOne, carry, settle } = setUp();
    await move(1);
    const { envelopes, statements } = copyOf(north.disk);
    for (const node of all) await stageOne(node, 2, { commitment: [KEY] });
    carry();
    await runNextRefreshStep(wallet, south.over());
    relay(south.disk, north.disk);
    for (const did of ['signed', 'acknowledged'])
      expect(await runNextRefreshStep(wallet, north.over())).toMatchObject({ did });
    Object.assign(north.disk, { envelopes, statements });
    carry();
    await fails(prepareShareRevert(wallet, north.over(), 1), 'epoch-stale');
    expect(await republishShareCommitRecord(wallet, north.over())).toBe(2);
    await settle();
    for (const node of all) await prepareShareRevert(wallet, node.over(), 1);
    await settle();
    expect((await loadSharesAtNodeBoot(wallet, north.over())).shares).toMatchObject([
      { epoch: 3, share: shareOf('north', 1) },
    ]);
  });
});

describe('a retried refresh', () => {
  const given = (run: string) => ({ epoch: undefined, commitment: [KEY], run, share: new TextEncoder().encode(run) });
  const booted = async (wallet: Wallet, { over }: WorldNode): Promise<string> =>
    new TextDecoder().decode((await loadSharesAtNodeBoot(wallet, over())).shares[0].share);

  it('never commits the shares of two runs', async () => {
    const { north, south, move, stageOne, settle } = setUp();
    await move(1);
    await stageOne(north, 2, { ...given('first'), epoch: 2 });
    await stageOne(south, 2, { ...given('second'), epoch: 2 });
    await fails(settle(), 'epoch-conflict');
  });

  it.each([true, false])(
    'commits the second run, whether the first reached the other store (%s) or not',
    async (reached) => {
      const { wallet, all, north, move, stageOne, carry, settle } = setUp();
      await move(1);
      await stageOne(north, 0, given('first'));
      if (reached) carry();
      for (const node of all) await stageOne(node, 0, given('second'));
      await settle(6);
      for (const node of all) expect(await booted(wallet, node)).toBe('second');
    },
  );

  it('is reported when each node holds another attempt', async () => {
    const { north, south, move, stageOne, carry, status } = setUp();
    await move(1);
    await stageOne(north, 0, given('first'));
    carry();
    expect(status().advice).toEqual([]);
    await stageOne(south, 0, given('second'));
    carry();
    expect(status().advice).toMatchObject([{ code: 'attempts-differ' }]);
  });

  it('does not leave the other nodes waiting for a node that has abandoned a later epoch', async () => {
    const { wallet, all, north, move, stageOne, settle, held } = setUp();
    await move(1);
    for (const node of all) await stageOne(node, 2, { commitment: [KEY] });
    await abandonRefreshOrLostShare(wallet, north.over(), 3);
    await settle();
    await move(4);
    // South has signed epoch 2, which therefore stays until epoch 4 is confirmed.
    expect(held()).toEqual([
      [1, 2, 4],
      [1, 2, 4],
    ]);
  });
});
