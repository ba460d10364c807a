import { readFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { at } from '../../../support/http.ts';
import {
  adviceCodes,
  type Outcome,
  succeed,
  type WalletFixture,
  walletFactory,
} from '../../../support/wallet-fixture.ts';
import { type NodeName, NODES } from '../../../support/wallet.ts';

const createWallet = walletFactory();
const retire = (wallet: WalletFixture, node: NodeName): Promise<Outcome> =>
  wallet.on(node, 'retire', '--as', `Operator of ${node}`, '--reason', 'funds moved', '--yes');

describe('shares retire', () => {
  it('destroys the shares once both nodes have decided, and then removes the logins', async () => {
    const wallet = await createWallet();
    await wallet.setUp();
    await wallet.commit();
    await wallet.commit();
    expect((await wallet.on('north', 'retire', '--yes')).code).toBe('usage');
    expect((await wallet.on('north', 'retire', '--as', 'Ann', '--reason', 'funds moved')).code).toBe('terminal-needed');
    expect(adviceCodes(await wallet.operator('status'))).not.toContain('wallet-retired');

    expect(await retire(wallet, 'north')).toMatchObject({ status: 3, json: { destroyed: false } });
    expect(adviceCodes(await wallet.settle())).toContain('wallet-retired');
    for (const node of NODES) await succeed(wallet.boot(node));
    expect((await wallet.operator('retire', '--finish', '--yes')).code).toBe('epoch-conflict');

    expect(await retire(wallet, 'south')).toMatchObject({ status: 0, json: { destroyed: true } });
    expect((await wallet.operator('retire', '--finish', '--yes')).code).toBe('epoch-conflict');
    expect((await wallet.boot('north')).code).toBe('wallet-retired');
    expect((await wallet.put('north')).code).toBe('wallet-retired');
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { retired: true, survival: [] } });
    await succeed(wallet.operator('verify'));
    for (const node of NODES) {
      expect(await wallet.heldEpochs(node)).toEqual([]);
      expect(
        at((await wallet.asRoot(node, 'GET', `mpc/data/${wallet.name}/envelopes`)).body, 'data', 'data', 'envelopes'),
      ).toEqual([]);
    }

    expect((await wallet.operator('retire', '--finish', '--yes')).json).toMatchObject({
      decisions: { north: { by: 'Operator of north', reason: 'funds moved' }, south: { by: 'Operator of south' } },
      remainingLogins: [],
    });
    expect(await readFile(wallet.path('quorate.yaml'), 'utf8')).not.toContain(wallet.name);
    for (const node of NODES) {
      for (const path of [
        `auth/approle/role/${wallet.name}-${node}`,
        `sys/policies/acl/quorate-shares-${wallet.name}-${node}`,
      ])
        expect((await wallet.asRoot(node, 'GET', path)).status).toBe(404);
      expect(JSON.stringify((await wallet.asRoot(node, 'GET', `mpc/data/${wallet.name}/statements`)).body)).toContain(
        'funds moved',
      );
    }
  });

  it('waits for a refresh, and forgets a decision with the next one', async () => {
    const wallet = await createWallet();
    await wallet.commit();
    expect((await retire(wallet, 'north')).status).toBe(3);
    await succeed(wallet.put('south'));
    expect((await retire(wallet, 'south')).code).toBe('epoch-conflict');
    await succeed(wallet.put('north'));
    expect(adviceCodes(await wallet.settle())).not.toContain('wallet-retired');
    expect((await retire(wallet, 'south')).status).toBe(3);
    await wallet.settle();
    for (const node of NODES) expect(await wallet.bootShare(node)).toMatchObject({ epoch: 2 });
  });
});
