import { describe, expect, it } from 'vitest';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { computeWalletState, type Wallet } from '../../../src/wallet/shares/share-version-state.ts';
import { copyOf, makeWorld, type WorldNode } from './simulated-wallet.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';

function setUp(names: readonly ('east' | 'north' | 'south')[] = ['east', 'north', 'south']) {
  const world = makeWorld(names);
  const { all, north, stageAll, settle } = world;
  const others = all.filter((node) => node !== north);
  /** North has signed an epoch, and loses its key of it before it can acknowledge. */
  const lose = async (epoch: number): Promise<void> => {
    await stageAll(epoch);
    await settle(1);
    north.disk.keys.delete(epoch);
    await settle(5, others);
  };
  return { ...world, others, lose };
}

const epochsOf = async (wallet: Wallet, node: WorldNode): Promise<number[]> =>
  (await loadSharesAtNodeBoot(wallet, node.over())).shares.map(({ epoch }) => epoch);

describe('a node whose disk', { timeout: 60_000 }, () => {
  it.each([
    ['was restored from before the last move', true],
    ['is new, with the same signing key,', false],
  ])('%s takes part in the next one', async (_, restored) => {
    const { wallet, all, north, settle, move } = setUp();
    await move(1);
    const old = copyOf(north.disk);
    await move(2);
    north.disk.state = restored ? old.state : { committed: 0 };
    north.disk.keys = restored ? old.keys : new Map<number, string>();
    await expect(loadSharesAtNodeBoot(wallet, north.over())).rejects.toMatchObject({ code: 'share-undecryptable' });
    await settle();
    // It destroys nothing while it cannot read the committed epoch.
    expect([north.disk.state, [...north.disk.keys.keys()]]).toEqual([{ committed: 2 }, restored ? [1] : []]);
    await move(3);
    expect([...north.disk.keys.keys()]).toEqual([3]);
    for (const node of all) expect(await epochsOf(wallet, node)).toEqual([3]);
  });
});

describe('a node that has lost its key of an epoch before it acknowledged that', { timeout: 60_000 }, () => {
  it('starts with the epoch before, which all hold', async () => {
    const { wallet, north, others, move, lose } = setUp(['north', 'south']);
    await move(1);
    await lose(2);
    const { shares, unacknowledged } = await loadSharesAtNodeBoot(wallet, north.over());
    expect([shares.map(({ epoch }) => epoch), unacknowledged?.code]).toEqual([[1], 'share-undecryptable']);
    expect(north.disk.state?.committed).toBe(1);
    for (const node of others) expect(await epochsOf(wallet, node)).toEqual([2, 1]);
    // Its share of epoch 1 is still needed.
    await expect(abandonRefreshOrLostShare(wallet, north.over(), 2)).rejects.toMatchObject({ code: 'epoch-conflict' });
  });

  it('can give its share up beside a threshold of others, and takes part in the next', async () => {
    const { wallet, all, north, others, settle, move, lose } = setUp();
    await move(1);
    await lose(2);
    expect(await abandonRefreshOrLostShare(wallet, north.over(), 2)).toBe('share');
    await settle();
    for (const node of others) expect(await epochsOf(wallet, node)).toEqual([2]);
    await expect(loadSharesAtNodeBoot(wallet, north.over())).rejects.toMatchObject({ code: 'share-undecryptable' });
    await move(3);
    for (const node of all) expect(await epochsOf(wallet, node)).toEqual([3]);
  });

  it('keeps a share that it can read', async () => {
    const { wallet, all, north, move, settle } = setUp();
    await move(1);
    await expect(abandonRefreshOrLostShare(wallet, north.over(), 1)).rejects.toMatchObject({ code: 'epoch-conflict' });
    await settle();
    expect(computeWalletState(wallet, north.disk.statements).epochs.get(1)?.abandoned.size).toBe(0);
    for (const node of all) expect(await epochsOf(wallet, node)).toEqual([1]);
  });
});

describe('a wallet for one of whose nodes another key is pinned', () => {
  it('says that statements do not count, and why', async () => {
    const { wallet, all, move } = setUp();
    await move(1);
    const stranger = setUp().wallet.nodes.get('north') ?? '';
    const other = { ...wallet, nodes: new Map([...wallet.nodes, ['north', stranger]]) };
    const [east] = all;
    await expect(loadSharesAtNodeBoot(other, (east as WorldNode).over())).rejects.toMatchObject({
      code: 'epoch-stale',
      message: expect.stringContaining('whose signature or content is invalid') as string,
      hint: expect.stringContaining('quorate shares reshare') as string,
    });
  });
});
