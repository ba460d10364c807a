import { describe, expect, it } from 'vitest';
import { getEvidencePolicy } from '../../../src/config/readiness.ts';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { verifyPublicCommitment } from '../../../src/wallet/shares/feldman-commitment.ts';
import {
  REFRESH_ABANDONED_STATEMENT_FORMAT,
  NEW_SHARES_COMMIT_STATEMENT_FORMAT,
  SHARE_STAGED_STATEMENT_FORMAT,
  type ShareStatusStatementType,
  computeWalletState,
} from '../../../src/wallet/shares/share-version-state.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { computeWalletStatus } from '../../../src/wallet/shares/status.ts';
import {
  parseNodeStatement,
  signNodeStatement,
  serialiseNodeStatement,
} from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { verifyWallet } from '../../../src/wallet/shares/verify.ts';
import { copyOf, Crash, makeWorld, relay, type WorldNode } from './simulated-wallet.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';

const NAMES = ['east', 'north', 'south'] as const;

function setUp(crash?: () => boolean) {
  const world = makeWorld(NAMES, 2, crash);
  const { wallet, all } = world;
  const booted = async (): Promise<number[][]> => {
    const epochs = [];
    for (const node of all)
      epochs.push((await loadSharesAtNodeBoot(wallet, node.over())).shares.map(({ epoch }) => epoch));
    return epochs;
  };
  /** What a node's own key signs, whatever an honest node would do. */
  const state = async (
    node: WorldNode,
    kind: ShareStatusStatementType,
    format: string,
    text: string,
  ): Promise<void> => {
    const { name, keys } = node.over();
    const signed = await signNodeStatement(format, text, name, keys.signer);
    node.disk.statements = [...node.disk.statements, { kind, ...signed }];
  };
  const wrong = async (): Promise<string[]> => {
    const stores = all.map((node) => ({ node: node.over().name, ...node.disk }));
    const findings = await verifyWallet(
      wallet,
      stores,
      async ([first]) => {
        if (first !== undefined) await verifyPublicCommitment(first);
        return { by: 'nobody' };
      },
      getEvidencePolicy(undefined),
    );
    return findings
      .filter(({ severity }) => severity === 'error')
      .map(({ node, epoch }) => `${node ?? ''} ${String(epoch)}`);
  };
  return { ...world, booted, state, wrong };
}

type World = ReturnType<typeof setUp>;

/** A commit record of epoch 2 that names what all staged, or nonsense in the place of it. */
function recordOf({ wallet, east }: World, epoch: number, change: object = {}): string {
  const { staged } = computeWalletState(wallet, east.disk.statements).epochs.get(epoch) ?? {
    staged: new Map<string, never>(),
  };
  const named = NAMES.map((node) => ({ node, envelope: (staged.get(node) as { envelope: string }).envelope }));
  return serialiseNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, {
    wallet: wallet.name,
    epoch,
    previous: 1,
    staged: named,
    ...change,
  });
}

describe('a node that contradicts itself', { timeout: 60_000 }, () => {
  const abandonment = (epoch: number): string =>
    serialiseNodeStatement(REFRESH_ABANDONED_STATEMENT_FORMAT, { wallet: 'treasury', epoch });
  const lies: [string, (world: World) => Promise<void>][] = [
    [
      'stages twice',
      async ({ south, state }) => {
        const { text } = south.disk.statements.find((s) => s.kind === 'staged' && s.node === 'south') ?? { text: '' };
        const { header, envelope } = parseNodeStatement(SHARE_STAGED_STATEMENT_FORMAT, text);
        const other = { header: { ...header, epoch: 2, previous: 1 }, envelope: envelope.replaceAll(/./gu, 'a') };
        await state(
          south,
          'staged',
          SHARE_STAGED_STATEMENT_FORMAT.format,
          serialiseNodeStatement(SHARE_STAGED_STATEMENT_FORMAT, other),
        );
      },
    ],
    [
      'signs and abandons',
      async (world) => {
        await world.state(world.south, 'commit', NEW_SHARES_COMMIT_STATEMENT_FORMAT.format, recordOf(world, 2));
        await world.state(world.south, 'abandoned', REFRESH_ABANDONED_STATEMENT_FORMAT.format, abandonment(2));
      },
    ],
    [
      'signs two commit records',
      async (world) => {
        for (const previous of [0, 1]) {
          await world.state(
            world.south,
            'commit',
            NEW_SHARES_COMMIT_STATEMENT_FORMAT.format,
            recordOf(world, 2, { previous }),
          );
        }
      },
    ],
    [
      'signs nonsense',
      ({ south, state }) => state(south, 'staged', SHARE_STAGED_STATEMENT_FORMAT.format, '{"header":1}'),
    ],
  ];

  it.each(lies)('and %s stops nobody from starting, and spoils that epoch at most', async (what, lie) => {
    const world = setUp();
    await world.move(1);
    await world.stageAll(2);
    world.carry();
    await lie(world);
    world.carry();
    expect(await world.booted()).toEqual([[1], [1], [1]]);
    await world.settle();
    if (what === 'signs nonsense') {
      expect(await world.booted()).toEqual([[2], [2], [2]]);
      return;
    }
    expect(await world.booted()).toEqual([[1], [1], [1]]);
    expect(await world.wrong()).toEqual(['south 2']);
    const { nodes } = computeWalletStatus(world.wallet, computeWalletState(world.wallet, world.east.disk.statements));
    expect(nodes.map(({ contradicted }) => contradicted)).toEqual([[], [], [2]]);
    await world.move(3);
    expect(await world.booted()).toEqual([[3], [3], [3]]);
    expect(await world.wrong()).toEqual([]);
  });

  it('after all have signed takes nothing back', async () => {
    const world = setUp();
    await world.move(1);
    await world.stageAll(2);
    await world.settle(2);
    await world.state(world.south, 'abandoned', REFRESH_ABANDONED_STATEMENT_FORMAT.format, abandonment(2));
    world.carry();
    for (const epochs of await world.booted()) expect(epochs).toContain(2);
    await world.settle();
    expect(await world.booted()).toEqual([[2], [2], [2]]);
    expect(await world.wrong()).toEqual(['south 2']);
  });

  it('cannot make two epochs out of one: who has signed the later one does not go to the earlier', async () => {
    const world = setUp();
    const { wallet, east, north, south } = world;
    await world.move(1);
    await world.stageAll(2);
    world.carry();
    for (const node of [east, north]) await runNextRefreshStep(wallet, node.over()); // both signed epoch 2
    const record = recordOf(world, 2);
    await world.state(south, 'abandoned', REFRESH_ABANDONED_STATEMENT_FORMAT.format, abandonment(2));
    world.carry();
    await world.stageAll(3);
    world.carry();
    for (const node of [east, north]) await runNextRefreshStep(wallet, node.over()); // and epoch 3, in the place of it
    await world.state(south, 'commit', NEW_SHARES_COMMIT_STATEMENT_FORMAT.format, record);
    world.carry();
    for (const node of [east, north]) {
      expect(await runNextRefreshStep(wallet, node.over())).toEqual({ did: 'nothing', waitsFor: 'signatures' });
    }
    expect(await world.booted()).toEqual([[1], [1], [2, 1]]);
    await world.state(south, 'commit', NEW_SHARES_COMMIT_STATEMENT_FORMAT.format, recordOf(world, 3));
    world.carry();
    expect(await world.booted()).toEqual([
      [3, 1],
      [3, 1],
      [3, 1],
    ]);
    await world.settle();
    await world.move(4);
    expect(await world.booted()).toEqual([[4], [4], [4]]);
  });

  it('and makes some sign a later epoch leaves no node behind once a threshold is at the earlier one', async () => {
    const world = setUp();
    const { wallet, east, north, south } = world;
    await world.move(1);
    await world.stageAll(2);
    world.carry();
    for (const node of [east, north]) await runNextRefreshStep(wallet, node.over());
    const record = recordOf(world, 2);
    await world.state(south, 'abandoned', REFRESH_ABANDONED_STATEMENT_FORMAT.format, abandonment(2));
    world.carry();
    await world.stageAll(3);
    world.carry();
    await runNextRefreshStep(wallet, east.over()); // east alone has signed epoch 3
    await world.state(south, 'commit', NEW_SHARES_COMMIT_STATEMENT_FORMAT.format, record);
    await world.settle();
    expect(await world.booted()).toEqual([[2], [2], [2]]);
    await world.move(4);
    expect(await world.booted()).toEqual([[4], [4], [4]]);
  });

  it('is refused when every node has signed two records of one epoch', async () => {
    const world = setUp();
    await world.move(1);
    for (const node of world.all) {
      await world.state(
        node,
        'commit',
        NEW_SHARES_COMMIT_STATEMENT_FORMAT.format,
        recordOf(world, 1, { previous: 0 }).replace(/[0-9a-f]{64}/, 'a'.repeat(64)),
      );
    }
    world.carry();
    await expect(world.booted()).rejects.toMatchObject({ code: 'epoch-conflict' });
  });
});

describe('a node whose store was brought back from before it staged', { timeout: 60_000 }, () => {
  it('does not stage another envelope when it knows of the first', async () => {
    const world = setUp();
    await world.move(1);
    const before = copyOf(world.south.disk);
    await world.stageAll(2);
    world.carry();
    world.south.disk.envelopes = before.envelopes;
    await expect(world.stageOne(world.south, 2)).rejects.toMatchObject({ code: 'epoch-conflict' });
    await abandonRefreshOrLostShare(world.wallet, world.south.over(), 2);
    await world.move(3);
    expect(await world.booted()).toEqual([[3], [3], [3]]);
  });

  it('and stages another spoils that epoch alone', async () => {
    const world = setUp();
    await world.move(1);
    const before = copyOf(world.south.disk);
    await world.stageAll(2);
    for (const to of [world.east, world.north]) relay(world.south.disk, to.disk);
    Object.assign(world.south.disk, { envelopes: before.envelopes, statements: before.statements });
    await world.stageOne(world.south, 2);
    await world.settle();
    expect(await world.booted()).toEqual([[1], [1], [1]]);
    await world.move(3);
    expect(await world.booted()).toEqual([[3], [3], [3]]);
  });

  it('signs no record that names the envelope of before', async () => {
    let writes = Infinity;
    const world = setUp(() => (writes -= 1) < 0);
    await world.move(1);
    const before = copyOf(world.south.disk);
    await world.stageAll(2);
    for (const to of [world.east, world.north]) relay(world.south.disk, to.disk);
    Object.assign(world.south.disk, { envelopes: before.envelopes, statements: before.statements });
    writes = 4; // the key and the envelope; dead before it is published
    await expect(world.stageOne(world.south, 2)).rejects.toBeInstanceOf(Crash);
    writes = Infinity;
    world.carry();
    await expect(runNextRefreshStep(world.wallet, world.south.over())).rejects.toMatchObject({
      code: 'epoch-conflict',
    });
  });
});
