import { describe, expect, it } from 'vitest';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { copyOf, makeWorld } from './simulated-wallet.ts';

describe('a node whose disk was rolled back', () => {
  it('keeps an epoch that it may have used until a later one is confirmed', async () => {
    const { wallet, north, south, stageAll, settle, carry, move } = makeWorld(['north', 'south'], 2, undefined, {});
    await move(1);
    await stageAll(2);
    carry();
    await runNextRefreshStep(wallet, north.over());
    carry();
    const beforeSignature = copyOf(south.disk);
    await runNextRefreshStep(wallet, south.over());
    expect(await runNextRefreshStep(wallet, south.over())).toEqual({ did: 'acknowledged', epoch: 2 });
    Object.assign(south.disk, beforeSignature);
    await abandonRefreshOrLostShare(wallet, south.over(), 2);
    carry();
    await stageAll(3);
    await settle(6);
    expect(south.disk.state?.committed).toBe(3);
    expect([...south.disk.keys.keys()]).toEqual([1, 2, 3]);
  });

  it('can abandon the next epoch although it has lost its share of the committed one', async () => {
    const { wallet, south, stageAll, settle, move } = makeWorld(['north', 'south']);
    await move(1);
    await stageAll(2);
    await settle(1);
    const { state } = south.disk;
    expect(state).toMatchObject({ committed: 1, decided: { epoch: 2 } });
    await settle();
    await stageAll(3);
    Object.assign(south.disk, { state, keys: new Map() });
    expect(await abandonRefreshOrLostShare(wallet, south.over(), 3)).toBe('epoch');
  });
});
