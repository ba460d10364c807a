import { describe, expect, it } from 'vitest';
import { assertResharingComplete } from '../../../src/wallet/reshare/plan.ts';
import { runRefreshSteps } from '../../../src/wallet/commands/shares/refresh-loop.ts';
import { addShareStatusStatements } from '../../../src/wallet/shares/merge-share-status-statements.ts';
import type { NodeSet } from '../../../src/wallet/shares/node-sets.ts';
import { publishShareStatusStatement } from '../../../src/wallet/shares/node-state.ts';
import {
  computeWalletState,
  verifyStatementAndGetShareEpoch,
  type Wallet,
} from '../../../src/wallet/shares/share-version-state.ts';
import { stageShare } from '../../../src/wallet/shares/stage-new-share.ts';
import { makeWorld, type WorldNode } from './simulated-wallet.ts';

const FIRST: NodeSet = { firstEpoch: 1, threshold: 2, nodes: ['east', 'north', 'south'] };

/** A 2-of-3 wallet at epoch 1. Each node follows the quorate.yaml on its own disk. */
async function createWallet() {
  const world = makeWorld(['east', 'north', 'south', 'west']);
  const { east, north, south, all } = world;
  const pin = (nodes: readonly WorldNode[], ...sets: readonly NodeSet[]): Wallet => {
    const wallet = { ...world.wallet, nodeSets: [FIRST, ...sets] };
    for (const { disk } of nodes) disk.wallet = wallet;
    return wallet;
  };
  const copy = (sources: readonly WorldNode[], { disk }: WorldNode): void => {
    const valid = sources
      .flatMap((one) => one.disk.statements)
      .filter((one) => verifyStatementAndGetShareEpoch(disk.wallet, one) !== undefined);
    disk.statements = addShareStatusStatements(disk.wallet, disk.statements, valid);
  };
  const put = async (nodes: readonly WorldNode[], run: string): Promise<void> => {
    for (const node of nodes) {
      const share = { scheme: 'opaque', index: all.indexOf(node), commitment: [], share: Buffer.from(run), run };
      await stageShare(node.disk.wallet, node.over(), share);
    }
  };
  const step = async (node: WorldNode, sources = all): Promise<void> => {
    copy(sources, node);
    await runRefreshSteps(node.disk.wallet, node.over());
  };
  const settle = async (nodes = all): Promise<void> => {
    for (let round = 0; round < 5; round += 1) for (const node of nodes) await step(node, nodes);
  };
  pin(all);
  await put([east, north, south], 'first');
  await settle();
  return { ...world, pin, put, step, settle, copy };
}

const listKeys = ({ disk }: WorldNode): number[] => [...disk.keys.keys()];

describe('a resharing while a node has the old quorate.yaml', () => {
  it('can be repeated after all nodes have signed, but one of them for the old nodes', async () => {
    const { all, east, south, west, pin, put, step, settle, copy } = await createWallet();
    const joined = { firstEpoch: 2, threshold: 2, nodes: [...FIRST.nodes, 'west'] };
    pin([east, south, west], joined);
    await put(all, 'second');
    for (const node of all) copy(all, node);
    for (const node of all) await step(node, []);
    pin(all, joined);
    await settle();
    await put(all, 'third');
    await settle();
    expect(all.map(listKeys)).toEqual([[3], [3], [3], [3]]);
  });

  it('is not complete if the nodes committed shares of the old threshold', async () => {
    const { all, east, north, south, pin, put, settle } = await createWallet();
    await put([east, north, south], 'second');
    await settle();
    const wallet = pin(all, { ...FIRST, firstEpoch: 2, threshold: 3 });
    const finish = (): void => {
      assertResharingComplete(wallet, { statements: east.disk.statements, storeErrors: new Map() }, []);
    };
    expect(finish).toThrow('no epoch of 3 of east, north, south is committed');
    await put([east, north, south], 'third');
    await settle();
    expect(finish).not.toThrow();
  });

  it('leaves no share on a leaving node that staged one', async () => {
    const { all, east, north, south, pin, put, settle } = await createWallet();
    await put([east], 'second');
    pin(all, { firstEpoch: 2, threshold: 2, nodes: ['north', 'south'] });
    await put([north, south], 'second');
    await settle();
    expect([east, north, south].map(listKeys)).toEqual([[], [2], [2]]);
  });
});

it("keeps an epoch that a leaving node's late signature committed, until the new nodes confirm theirs", async () => {
  const { all, east, north, south, west, pin, put, step, settle, copy } = await createWallet();
  await put([east, north, south], 'second');
  for (const node of [north, south]) await step(node);
  const wallet = pin(all, { firstEpoch: 3, threshold: 2, nodes: ['north', 'west'] });
  await put([north, west], 'third');
  for (const node of [north, west]) await step(node);
  // West's signature is not copied, while the old nodes complete epoch 2 and retire epoch 1.
  const [record = ''] = computeWalletState(wallet, north.disk.statements).epochs.get(2)?.votes.get('north') ?? [];
  await publishShareStatusStatement(east.over(), 'commit', record);
  await settle([east, north, south]);
  expect(listKeys(north)).toEqual([2, 3]);
  copy(all, north);
  const { verify: _, ...withoutEvidence } = north.over();
  await runRefreshSteps(wallet, withoutEvidence);
  expect(north.disk.state?.committed).toBe(3);
  expect(listKeys(north)).toEqual([2, 3]);
  await settle();
  expect(all.map(listKeys)).toEqual([[], [3], [], [3]]);
});

it('goes on after a late signature that only some of the new nodes have followed', async () => {
  const { all, east, north, south, west, pin, put, step, settle } = await createWallet();
  await put([east, north, south], 'second');
  for (const node of [north, south]) await step(node);
  const wallet = pin(all, { firstEpoch: 3, threshold: 2, nodes: ['north', 'south', 'west'] });
  const nodes = [north, south, west];
  await put(nodes, 'third');
  await step(north);
  const [record = ''] = computeWalletState(wallet, north.disk.statements).epochs.get(2)?.votes.get('north') ?? [];
  await publishShareStatusStatement(east.over(), 'commit', record);
  await step(south);
  await settle(nodes);
  await put(nodes, 'fourth');
  await settle(nodes);
  expect(nodes.map(listKeys)).toEqual([[4], [4], [4]]);
});
