import { describe, expect, it } from 'vitest';
import type { CommandContext } from '../../../../src/cli/command-context.ts';
import type { WalletWithConfig } from '../../../../src/wallet/cli/load-wallet.ts';
import {
  runRefreshSteps,
  runShareRefreshUntilDone,
  watchKvStoreChanges,
} from '../../../../src/wallet/commands/shares/refresh-loop.ts';
import { makeWorld } from '../../shares/simulated-wallet.ts';

describe('the steps that a node can take', () => {
  const setUp = async () => {
    const { wallet, north, stageAll } = makeWorld(['north'], 1);
    await stageAll(1);
    return { wallet, node: north.over() };
  };

  it('are all taken at once', async () => {
    const { wallet, node } = await setUp();
    const steps = ['signed epoch 1', 'acknowledged epoch 1'];
    expect(await runRefreshSteps(wallet, node)).toEqual({ steps, hasRetired: false, waitsFor: undefined });
  });

  it('cause the snapshot warning only if they retire an epoch, whatever their descriptions say', async () => {
    const { wallet, north, stageAll } = makeWorld(['north'], 1);
    const listWarnings = async (done: readonly string[]) =>
      (await runShareRefreshUntilDone({} as CommandContext, { wallet } as WalletWithConfig, north.over(), 0, { done }))
        .warnings;
    await stageAll(1);
    expect(await listWarnings(['retired nothing'])).toEqual([]);
    await stageAll(2);
    expect(await listWarnings([])).toEqual([expect.stringContaining('take a new snapshot')]);
  });

  it('end when the store does not keep what the node states', async () => {
    const { wallet, node } = await setUp();
    const forgetful = { ...node, store: { ...node.store, publish: () => Promise.resolve() } };
    await expect(runRefreshSteps(wallet, forgetful)).rejects.toMatchObject({ code: 'outcome-unknown' });
  });

  it('are looked for again only when the store says something else', async () => {
    const { wallet, north, south, stageOne, carry } = makeWorld(['north', 'south']);
    let read = 0;
    const { store, ...rest } = north.over();
    const counted = { ...store, envelopes: () => ((read += 1), store.envelopes()) };
    const { node, changed } = watchKvStoreChanges({ ...rest, store: counted });
    await stageOne(north, 1);
    expect((await runRefreshSteps(wallet, node)).waitsFor).toBe('staging');
    read = 0;
    for (let poll = 0; poll < 20; poll += 1) expect(await changed()).toBe(false);
    expect(read).toBe(0);
    await stageOne(south, 1);
    carry();
    expect(await changed()).toBe(true);
    expect((await runRefreshSteps(wallet, node)).steps).toEqual(['signed epoch 1']);
    expect(await changed()).toBe(false);
  });
});
