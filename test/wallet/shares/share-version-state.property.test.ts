import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { isQuorateError } from '../../../src/core/errors.ts';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { sha256OfText, SHARE_ENVELOPE_FORMAT } from '../../../src/wallet/shares/envelope.ts';
import {
  REFRESH_ABANDONED_STATEMENT_FORMAT,
  COMMIT_ACKNOWLEDGED_STATEMENT_FORMAT,
  NEW_SHARES_COMMIT_STATEMENT_FORMAT,
  createEmptyShareEpochState,
  verifyStatementAndGetShareEpoch,
  type ShareEpochState,
  hasRefreshFailed,
  computeWalletState,
  type Wallet,
} from '../../../src/wallet/shares/share-version-state.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import {
  parseNodeStatement,
  signNodeStatement,
  serialiseNodeStatement,
} from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { copyOf, Crash, makeWorld, relay, shareOf, type WorldNode } from './simulated-wallet.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { stageShare } from '../../../src/wallet/shares/stage-new-share.ts';

const NAMES = ['north', 'south', 'west'];
/** With so many epochs committed each world begins: the next move drops what was said of the first. */
const FIRST = 2;

/** Epochs are counted from the next one that can be committed as far as the node knows. */
type Action =
  | { readonly do: 'stage'; readonly nodes: readonly number[]; readonly ahead: number }
  | { readonly do: 'abandon'; readonly nodes: readonly number[]; readonly ahead: number }
  | { readonly do: 'advance'; readonly nodes: readonly number[] }
  | { readonly do: 'boot'; readonly nodes: readonly number[] }
  /** The node's store is brought back from before it staged what it has not signed yet. */
  | { readonly do: 'restore'; readonly nodes: readonly number[] }
  /** One bit for each pair of stores: a partition lets some pass. */
  | { readonly do: 'relay'; readonly pairs: number };

const some = fc.shuffledSubarray([...NAMES.keys()], { minLength: 1 });
const one = some.map((nodes) => nodes.slice(0, 1));
const ahead = fc.constantFrom(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1);
const action: fc.Arbitrary<Action> = fc.oneof(
  { weight: 16, arbitrary: fc.record({ do: fc.constant('stage' as const), nodes: some, ahead }) },
  { weight: 24, arbitrary: fc.record({ do: fc.constant('advance' as const), nodes: some }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('boot' as const), nodes: one }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('restore' as const), nodes: one }) },
  { weight: 20, arbitrary: fc.record({ do: fc.constant('relay' as const), pairs: fc.nat(511) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('abandon' as const), nodes: one, ahead }) },
);

function nextEpoch(wallet: Wallet, { disk }: WorldNode): number {
  const view = computeWalletState(wallet, disk.statements);
  let epoch = view.committed + 1;
  while (hasRefreshFailed(view.epochs.get(epoch) ?? createEmptyShareEpochState(wallet, epoch))) epoch += 1;
  return epoch;
}

async function perform(wallet: Wallet, worlds: readonly WorldNode[], action: Action): Promise<void> {
  if (action.do === 'relay') {
    for (const [from, source] of worlds.entries()) {
      for (const [to, target] of worlds.entries()) {
        if ((action.pairs & (1 << (NAMES.length * from + to))) !== 0) relay(source.disk, target.disk);
      }
    }
    return;
  }
  for (const index of action.nodes) {
    const world = worlds[index];
    if (world === undefined) continue;
    try {
      await act(wallet, world, index, action);
    } catch (error) {
      if (!(error instanceof Crash) && !isQuorateError(error)) throw error;
    }
  }
}

async function act(wallet: Wallet, world: WorldNode, index: number, action: Exclude<Action, { do: 'relay' }>) {
  const node = world.over();
  if (action.do === 'advance') return runNextRefreshStep(wallet, node);
  if (action.do === 'boot') return loadSharesAtNodeBoot(wallet, node);
  if (action.do === 'restore') {
    restore(wallet, world);
    return;
  }
  const epoch = nextEpoch(wallet, world) + action.ahead;
  if (action.do === 'abandon') return abandonRefreshOrLostShare(wallet, node, epoch);
  const share = shareOf(node.name, epoch);
  return stageShare(wallet, node, { epoch, scheme: 'opaque', index: index + 1, commitment: [], share });
}

function restore(wallet: Wallet, world: WorldNode): void {
  const { disk } = world;
  const { committed, epochs } = computeWalletState(wallet, disk.statements);
  const { name } = world.over();
  if (
    disk.state?.decided !== undefined ||
    [...epochs.values()].some(({ epoch, votes }) => epoch > committed && votes.has(name))
  )
    return;
  disk.envelopes = disk.envelopes.filter(
    ({ text }) => parseNodeStatement(SHARE_ENVELOPE_FORMAT, text).header.epoch <= committed,
  );
  disk.statements = disk.statements.filter((one) => (verifyStatementAndGetShareEpoch(wallet, one) ?? 0) <= committed);
}

/** What each node would start with now, if it did: epochs by name. Nothing is changed by looking. */
async function bootedEpochs(
  wallet: Wallet,
  nodes: readonly WorldNode[],
): Promise<ReadonlyMap<string, readonly number[]>> {
  const booted = new Map<string, readonly number[]>();
  for (const [index, world] of nodes.entries()) {
    const name = NAMES[index] ?? '';
    const disk = copyOf(world.disk);
    try {
      const { shares } = await loadSharesAtNodeBoot(wallet, world.over(disk));
      booted.set(
        name,
        shares.map((one) => one.epoch),
      );
      const view = computeWalletState(wallet, disk.statements);
      for (const one of shares) {
        expect(view.epochs.get(one.epoch)?.commit, 'a commit record for what is started').toBeDefined();
        expect(one.share).toEqual(shareOf(name, one.epoch));
      }
    } catch (error) {
      if (!isQuorateError(error)) throw error; // it does not start
    }
  }
  return booted;
}

describe('a wallet whose nodes crash and whose operators carry what they like', () => {
  it('never starts nodes that share no epoch, and reaches the end once all are well', async () => {
    let moved = 0;
    await fc.assert(
      fc.asyncProperty(
        fc.array(action, { minLength: 30, maxLength: 36 }),
        fc.infiniteStream(fc.nat(24)),
        async (actions, dice) => {
          let calm = true;
          const world = makeWorld(NAMES, 2, () => !calm && dice.next().value === 0);
          const nodes = world.all;
          for (let epoch = 1; epoch <= FIRST; epoch += 1) await world.move(epoch);
          let seen = '';
          for (const one of actions) {
            calm = false;
            await perform(world.wallet, nodes, one);
            calm = true;
            const now = JSON.stringify(nodes.map(({ disk }) => [disk.statements, disk.state, [...disk.keys.keys()]]));
            if (now === seen) continue;
            seen = now;
            const booted = [...(await bootedEpochs(world.wallet, nodes)).values()];
            expect(booted).toHaveLength(NAMES.length);
            const common = (booted[0] ?? []).filter((number) => booted.every((epochs) => epochs.includes(number)));
            expect(common, `common to ${JSON.stringify(booted)}`).not.toEqual([]);
          }
          await settleAll(world.wallet, nodes);
          const views = nodes.map(({ disk }) => computeWalletState(world.wallet, disk.statements));
          const [committed = 0, ...others] = new Set(views.map((view) => view.committed));
          expect(others, 'all at the same epoch').toEqual([]);
          for (const { epochs } of views) {
            const { previous } = parseNodeStatement(
              NEW_SHARES_COMMIT_STATEMENT_FORMAT,
              epochs.get(committed)?.commit ?? '',
            );
            // A node's last retirement is kept, however old.
            const described = [...epochs.values()].filter(({ record }) => record.length > 0).map(({ epoch }) => epoch);
            expect(Math.min(...described), 'what all have left behind is dropped').toBe(previous);
          }
          if (committed > FIRST) moved += 1;
        },
      ),
      { numRuns: 8 },
    );
    // A property over worlds in which nothing happens would hold as well.
    expect(moved).toBeGreaterThan(0);
  }, 120_000);

  it('commits, acknowledges and retires when nobody crashes', async () => {
    const world = makeWorld(NAMES);
    for (const epoch of [1, 2]) await world.move(epoch);
    for (const { disk } of world.all) {
      const view = computeWalletState(world.wallet, disk.statements);
      expect(view.committed).toBe(2);
      expect(view.epochs.get(1)?.retired.size).toBe(3);
      expect([...disk.keys.keys()]).toEqual([2]);
      expect(disk.envelopes).toHaveLength(1);
      expect(disk.state).toEqual({ committed: 2 });
    }
  });
});

/** What the thief of west's key, the nodes or the operators do once some epochs were given up. */
type Late =
  | { readonly do: 'sign'; readonly record: number; readonly to: number }
  | { readonly do: 'acknowledge'; readonly record: number; readonly to: number }
  | { readonly do: 'advance'; readonly node: number }
  | { readonly do: 'relay'; readonly from: number; readonly to: number };

const node = fc.nat(NAMES.length - 1);
const record = fc.nat(1);
const late: fc.Arbitrary<Late> = fc.oneof(
  { weight: 3, arbitrary: fc.record({ do: fc.constant('sign' as const), record, to: node }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('acknowledge' as const), record, to: node }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('advance' as const), node }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('relay' as const), from: node, to: node }) },
);

const firstVote = ({ votes }: Pick<ShareEpochState, 'votes'> = { votes: new Map() }): string =>
  [...votes.values()].flatMap((texts) => [...texts])[0] ?? '';

describe('a wallet one of whose signing keys is stolen', () => {
  it('never has two honest nodes at different epochs that follow the same one, and all of them start', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.constantFrom([0, 1], [0, 1], [0], [1]), { minLength: 2, maxLength: 2 }),
        fc.array(late, { minLength: 8, maxLength: 14 }),
        async (signers, lates) => {
          const { wallet, all: nodes, stageAll, carry, settle } = makeWorld(NAMES);
          const honest = nodes.slice(0, 2);
          const all = [...nodes.keys()];
          const forge = async (kind: 'abandoned' | 'commit' | 'acknowledged', text: string, to: number) => {
            const { name, keys } = (nodes[2] as WorldNode).over();
            const format = `quorate-${kind}/1`;
            const signed = { kind, ...(await signNodeStatement(format, text, name, keys.signer)) };
            await nodes[to]?.over().store.publish([signed]);
          };
          await stageAll(1);
          await settle(2);
          for (const [at, some] of signers.entries()) {
            await perform(wallet, nodes, { do: 'stage', nodes: all, ahead: 0 });
            carry();
            await perform(wallet, nodes, { do: 'advance', nodes: some });
            await forge(
              'abandoned',
              serialiseNodeStatement(REFRESH_ABANDONED_STATEMENT_FORMAT, { wallet: wallet.name, epoch: 2 + at }),
              2,
            );
            carry();
          }
          const { epochs } = computeWalletState(wallet, nodes[0]?.disk.statements ?? []);
          const records = [2, 3].map((epoch) => ({ epoch, text: firstVote(epochs.get(epoch)) }));
          const after = new Map<number, number>();
          for (const one of lates) {
            if (one.do === 'advance') await perform(wallet, nodes, { do: 'advance', nodes: [one.node] });
            else if (one.do === 'relay') relay((nodes[one.from] as WorldNode).disk, (nodes[one.to] as WorldNode).disk);
            else {
              const { epoch, text } = records[one.record] ?? { epoch: 0, text: '' };
              if (text === '') continue; // nobody has signed one
              if (one.do === 'sign') {
                await forge('commit', text, one.to);
                await perform(wallet, nodes, { do: 'advance', nodes: [one.to] });
              } else {
                const commit = sha256OfText(text);
                await forge(
                  'acknowledged',
                  serialiseNodeStatement(COMMIT_ACKNOWLEDGED_STATEMENT_FORMAT, { wallet: wallet.name, epoch, commit }),
                  one.to,
                );
              }
            }
            for (const { disk } of honest) {
              const at = disk.state?.committed ?? 0;
              if ([...after.values()].includes(at)) continue;
              const { commit = '' } = computeWalletState(wallet, disk.statements).epochs.get(at) ?? {};
              const { previous } = parseNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, commit);
              expect(after.get(previous) ?? at, `what follows ${previous}`).toBe(at);
              after.set(previous, at);
            }
          }
          carry();
          const [north = [], south = []] = [...(await bootedEpochs(wallet, honest)).values()];
          expect(north.filter((epoch) => south.includes(epoch))).not.toEqual([]);
        },
      ),
      { numRuns: 15 },
    );
  }, 120_000);
});

async function settleAll(wallet: Wallet, nodes: readonly WorldNode[]): Promise<void> {
  for (let round = 0; round < 6; round += 1) {
    await perform(wallet, nodes, { do: 'relay', pairs: 511 });
    await perform(wallet, nodes, { do: 'advance', nodes: [...nodes.keys()] });
  }
}
