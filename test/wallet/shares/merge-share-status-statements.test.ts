import { describe, expect, it } from 'vitest';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import {
  type PublishedShareStatusStatement,
  computeWalletState,
} from '../../../src/wallet/shares/share-version-state.ts';
import {
  mergeShareStatusStatements,
  countMissingShareStatusStatements,
  addShareStatusStatements,
} from '../../../src/wallet/shares/merge-share-status-statements.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { collectShareStatusStatements } from '../../../src/wallet/shares/sync-share-status-statements.ts';
import { makeWorld } from './simulated-wallet.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';

const setUp = () => makeWorld(['north', 'south']);

const epochsIn = (
  wallet: ReturnType<typeof setUp>['wallet'],
  list: readonly PublishedShareStatusStatement[],
): number[] => [...computeWalletState(wallet, list).epochs.keys()];

describe('what nobody pinned signed', () => {
  it('takes no statement’s place, and is not carried', async () => {
    const { wallet, north, south, stageOne, carry, settle } = setUp();
    for (const node of [north, south]) await stageOne(node, 1);
    carry();
    await runNextRefreshStep(wallet, north.over());
    const vote = north.disk.statements.find(({ kind }) => kind === 'commit');
    if (vote === undefined) throw new Error('north has signed');
    const forged = { ...vote, node: 'south', signature: '' };
    north.disk.statements = [...north.disk.statements, forged];
    carry();
    expect(south.disk.statements).not.toContainEqual(forged);
    expect(north.disk.statements).toContainEqual(forged);
    expect(await runNextRefreshStep(wallet, south.over())).toEqual({ did: 'signed', epoch: 1 });
    const seen = await collectShareStatusStatements(
      wallet,
      [north, south].map((node) => ({ node: node.over().name, store: node.over().store })),
    );
    expect([...seen.lacks]).toEqual([
      ['north', 1],
      ['south', 0],
    ]);
    await settle();
    expect(north.disk.statements).not.toContainEqual(forged);
    expect((await loadSharesAtNodeBoot(wallet, north.over())).shares[0].epoch).toBe(1);
  });

  it('is refused where it is to be published', async () => {
    const { wallet, north, move } = setUp();
    await move(1);
    const [one] = north.disk.statements;
    if (one === undefined) throw new Error('there are some');
    const forged = { ...one, text: one.text.replace('"threshold":2', '"threshold":1') };
    expect(() => addShareStatusStatements(wallet, north.disk.statements, [forged])).toThrow(
      expect.objectContaining({ code: 'statement-invalid' }),
    );
  });

  it('stays where it is, because another may have pinned the right key', async () => {
    const { wallet, north, south, move } = setUp();
    await move(1);
    const { disk } = north;
    const nodes = new Map([...wallet.nodes, ['south', makeWorld(['south'], 1).wallet.nodes.get('south') ?? '']]);
    const merged = addShareStatusStatements({ ...wallet, nodes }, disk.statements, []);
    expect(merged).toHaveLength(disk.statements.length);
    expect(countMissingShareStatusStatements(wallet, merged, south.disk.statements)).toBe(0);
  });
});

describe('what was said of epochs that all nodes have left behind', () => {
  it('is dropped, and does not come back', async () => {
    const { wallet, north, south, stageOne, carry, move } = setUp();
    await move(1);
    const old = north.disk.statements;
    await move(2);
    await stageOne(north, 3);
    await abandonRefreshOrLostShare(wallet, north.over(), 3);
    for (const epoch of [4, 5]) await move(epoch);
    const { length } = north.disk.statements;
    await move(6);
    for (const { disk } of [north, south]) {
      expect(epochsIn(wallet, disk.statements)).toEqual([5, 6]);
      expect(disk.statements).toHaveLength(length);
    }
    south.disk.statements = addShareStatusStatements(wallet, south.disk.statements, old);
    expect(epochsIn(wallet, south.disk.statements)).toEqual([5, 6]);
    // A store that was brought back gets all that its node needs.
    north.disk.statements = old;
    await expect(loadSharesAtNodeBoot(wallet, north.over())).rejects.toMatchObject({ code: 'epoch-stale' });
    carry();
    expect(epochsIn(wallet, north.disk.statements)).toEqual([5, 6]);
    expect((await loadSharesAtNodeBoot(wallet, north.over())).shares.map(({ epoch }) => epoch)).toEqual([6]);
  });

  it('is kept until every node has acknowledged a later one', async () => {
    const { wallet, north, south, stageOne, carry, move } = setUp();
    for (const epoch of [1, 2]) await move(epoch);
    for (const node of [north, south]) await stageOne(node, 3);
    carry();
    for (const node of [north, south]) await runNextRefreshStep(wallet, node.over());
    carry();
    await runNextRefreshStep(wallet, north.over());
    carry();
    expect(epochsIn(wallet, mergeShareStatusStatements(wallet, north.disk.statements))).toEqual([1, 2, 3]);
    await runNextRefreshStep(wallet, south.over());
    carry();
    // The last retirement stays until there is a later one.
    const rest = north.disk.statements.filter(({ kind }) => kind !== 'retired');
    expect([epochsIn(wallet, rest), north.disk.statements.length - rest.length]).toEqual([[2, 3], 2]);
  });
});
