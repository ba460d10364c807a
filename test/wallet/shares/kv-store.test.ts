import { describe, expect, it } from 'vitest';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import {
  type PublishedShareStatusStatement,
  computeWalletState,
} from '../../../src/wallet/shares/share-version-state.ts';
import { createKvShareStore, serialiseShareStatusStatements } from '../../../src/wallet/shares/kv-store.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { committedDisk, makeWorld } from './simulated-wallet.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { MAX_STORED_SHARE_VERSIONS } from '../../../src/wallet/shares/stage-new-share.ts';

it('a store that has no room for another share refuses it before it is written, and its node goes on', async () => {
  const world = makeWorld(['north'], 1);
  const { wallet } = world;
  const north = world.north.over();
  const put = (epoch: number): Promise<void> => world.stageOne(world.north, epoch);
  await put(1);
  for (const did of ['signed', 'acknowledged']) expect((await runNextRefreshStep(wallet, north)).did).toBe(did);
  for (let epoch = 2; epoch <= MAX_STORED_SHARE_VERSIONS; epoch += 1) await put(epoch);
  await expect(put(MAX_STORED_SHARE_VERSIONS + 1)).rejects.toMatchObject({
    code: 'epoch-conflict',
    hint: expect.stringContaining('--abandon') as string,
  });
  expect((await loadSharesAtNodeBoot(wallet, north)).shares[0].epoch).toBe(1);
  await abandonRefreshOrLostShare(wallet, north, 2);
  await put(MAX_STORED_SHARE_VERSIONS + 1);
});

const sessionOver = (held: { entry: object }): PeerSession =>
  ({
    request: () => {
      const body = structuredClone({ data: { data: held.entry, metadata: { version: 1 } } });
      return Promise.resolve({ status: 200, errors: [], body });
    },
  }) as unknown as PeerSession;

describe('what is read from stores again and again', () => {
  it('is the same statement in every store, so that its signature is checked once', async () => {
    const { wallet, statements } = await committedDisk();
    const held = { entry: serialiseShareStatusStatements(statements) };
    const [north, south] = [1, 2].map(() => createKvShareStore(sessionOver(held), 'mpc', wallet));
    const first = await north?.statements();
    expect(first).toEqual(statements);
    expect(await north?.statements()).toBe(first);
    const others = await south?.statements();
    for (const [at, one] of first?.entries() ?? []) expect(others?.[at]).toBe(one);
  });

  it('is checked again when anything but its signature has changed', async () => {
    const { wallet, statements } = await committedDisk();
    const held = { entry: serialiseShareStatusStatements(statements) };
    const store = createKvShareStore(sessionOver(held), 'mpc', wallet);
    expect(computeWalletState(wallet, await store.statements())).toMatchObject({ committed: 1, rejected: 0 });
    const forged = statements.map((one) => ({ ...one, text: one.text.replaceAll('"epoch":1', '"epoch":2') }));
    held.entry = serialiseShareStatusStatements(forged);
    expect(computeWalletState(wallet, await store.statements())).toMatchObject({
      committed: 0,
      rejected: forged.length,
    });
    held.entry = serialiseShareStatusStatements(statements);
    expect(computeWalletState(wallet, await store.statements())).toMatchObject({ committed: 1, rejected: 0 });
  });
});

it('the stored list has only the kinds that earlier versions know, so that they can still read it', async () => {
  const { wallet, north, move } = makeWorld(['north', 'south']);
  for (const epoch of [1, 2]) await move(epoch);
  const { statements } = north.disk;
  const entry = serialiseShareStatusStatements(statements);
  const kinds = (list: readonly PublishedShareStatusStatement[]): string[] =>
    [...new Set(list.map(({ kind }) => kind))].sort();
  expect(kinds(statements)).toContain('confirmed');
  expect(kinds(JSON.parse(entry.statements) as PublishedShareStatusStatement[])).toEqual([
    'acknowledged',
    'commit',
    'retired',
    'staged',
  ]);
  expect(await createKvShareStore(sessionOver({ entry }), 'mpc', wallet).statements()).toEqual(statements);
});
