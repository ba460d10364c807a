import { secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it } from 'vitest';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { sha256OfText, encryptShareEnvelope, SHARE_ENVELOPE_FORMAT } from '../../../src/wallet/shares/envelope.ts';
import { SHARE_STAGED_STATEMENT_FORMAT } from '../../../src/wallet/shares/share-version-state.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import {
  parseNodeStatement,
  signNodeStatement,
  serialiseNodeStatement,
} from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { copyOf, Crash, makeWorld, relay } from './simulated-wallet.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';

const setUp = (crash?: () => boolean) => makeWorld(['north', 'south'], 2, crash);
const text = (share: string): Uint8Array => new TextEncoder().encode(share);

describe('a node', () => {
  it('stages the same share twice without a change, and refuses another for the same epoch', async () => {
    const { north, stageOne } = setUp();
    await stageOne(north, 1);
    const before = copyOf(north.disk);
    await stageOne(north, 1);
    expect(north.disk).toEqual(before);
    await expect(stageOne(north, 1, { share: text('another') })).rejects.toMatchObject({ code: 'epoch-conflict' });
    expect(north.disk).toEqual(before);
  });

  it('cannot abandon what it has signed, even if it died before it knew that it had', async () => {
    let writes = Infinity;
    const { wallet, north, south, stageOne } = setUp(() => (writes -= 1) < 0);
    await stageOne(north, 1);
    await stageOne(south, 1);
    relay(south.disk, north.disk);
    writes = 3; // the state before and after, and the publication before; dead after it
    await expect(runNextRefreshStep(wallet, north.over())).rejects.toBeInstanceOf(Crash);
    writes = Infinity;
    expect(north.disk.statements.some(({ kind, node }) => kind === 'commit' && node === 'north')).toBe(true);
    await expect(abandonRefreshOrLostShare(wallet, north.over(), 1)).rejects.toMatchObject({ code: 'epoch-conflict' });
  });

  it('never signs an epoch that it abandoned, and the next number is free', async () => {
    const { wallet, north, south, stageOne, move } = setUp();
    await stageOne(north, 1);
    await stageOne(south, 1);
    await abandonRefreshOrLostShare(wallet, south.over(), 1);
    relay(north.disk, south.disk);
    expect(await runNextRefreshStep(wallet, south.over())).toEqual({ did: 'nothing', waitsFor: undefined });
    await expect(stageOne(south, 1)).rejects.toMatchObject({ code: 'epoch-conflict' });
    await move(2);
    expect((await loadSharesAtNodeBoot(wallet, north.over())).shares.map(({ epoch }) => epoch)).toEqual([2]);
  });

  it('signs no set whose members do not fit together', async () => {
    const { wallet, north, south, stageOne } = setUp();
    await stageOne(north, 1, { commitment: ['02'] });
    await stageOne(south, 1, { commitment: ['03'] });
    relay(south.disk, north.disk);
    await expect(runNextRefreshStep(wallet, north.over())).rejects.toMatchObject({ code: 'epoch-conflict' });
  });

  describe('keeps the key of the wallet', { timeout: 60_000 }, () => {
    const pointOf = (key: bigint): string => secp256k1.Point.BASE.multiply(key).toHex();
    /** Shares of `key` + `slope`·x. */
    const feldman = (key: bigint, slope: bigint, spelling = pointOf(key)) => ({
      scheme: 'feldman-secp256k1',
      commitment: [spelling, pointOf(slope)],
      shareAt: (index: number) => bytesOf((key + slope * BigInt(index)).toString(16).padStart(64, '0')),
    });
    const opaque = (commitment: string[], scheme = 'opaque') => ({
      scheme,
      commitment,
      shareAt: () => new Uint8Array([1]),
    });
    const bytesOf = (hex: string): Uint8Array => Uint8Array.from(Buffer.from(hex, 'hex'));
    type Kind = ReturnType<typeof feldman>;

    async function stageAs({ all, stageOne }: ReturnType<typeof setUp>, epoch: number, kind: Kind): Promise<void> {
      const { scheme, commitment, shareAt } = kind;
      for (const [at, node] of all.entries())
        await stageOne(node, epoch, { scheme, commitment, share: shareAt(at + 1) });
    }

    const uncompressed = secp256k1.Point.BASE.multiply(7n).toHex(false);
    it.each<[string, Kind, Kind, boolean]>([
      ['the same key, in new shares', feldman(7n, 5n), feldman(7n, 6n), true],
      ['the same key, spelt otherwise', feldman(7n, 5n), feldman(7n, 6n, uncompressed), true],
      ['another key', feldman(7n, 5n), feldman(8n, 5n), false],
      ['another scheme', feldman(7n, 5n), opaque([pointOf(7n)]), false],
      ['another scheme that is not known', opaque([]), opaque([], 'other'), false],
      ['another first point', opaque(['02', '03']), opaque(['04', '03']), false],
      ['no first point any more', opaque(['02']), opaque([]), false],
      ['other points beyond the first', opaque(['02', '03']), opaque(['02', '04']), true],
    ])('%s', async (_, one, other, fits) => {
      const world = setUp();
      await stageAs(world, 1, one);
      await world.settle();
      const staging = stageAs(world, 2, other);
      if (fits) await staging;
      else await expect(staging).rejects.toMatchObject({ code: 'commitment-mismatch' });
      await world.settle();
      const { shares } = await loadSharesAtNodeBoot(world.wallet, world.north.over());
      expect(shares.map(({ epoch }) => epoch)).toEqual([fits ? 2 : 1]);
    });

    it('and signs no other, although one was staged by nodes that did not look', async () => {
      const world = setUp();
      await stageAs(world, 1, feldman(7n, 5n));
      await world.settle();
      const kind = feldman(8n, 5n);
      for (const [at, node] of world.all.entries()) {
        const { name, keys, store } = node.over();
        const { scheme, commitment } = kind;
        const about = { wallet: 'treasury', node: name, epoch: 2, previous: 1, scheme, threshold: 2, commitment };
        const text = await encryptShareEnvelope(kind.shareAt(at + 1), { ...about, index: at + 1 }, await keys.make(2));
        await store.addEnvelope(2, await signNodeStatement(SHARE_ENVELOPE_FORMAT.format, text, name, keys.signer));
        const { header } = parseNodeStatement(SHARE_ENVELOPE_FORMAT, text);
        const staged = serialiseNodeStatement(SHARE_STAGED_STATEMENT_FORMAT, {
          header,
          envelope: sha256OfText(text),
        });
        await store.publish([
          {
            kind: 'staged',
            ...(await signNodeStatement(SHARE_STAGED_STATEMENT_FORMAT.format, staged, name, keys.signer)),
          },
        ]);
      }
      await expect(world.settle()).rejects.toMatchObject({ code: 'commitment-mismatch' });
      expect((await loadSharesAtNodeBoot(world.wallet, world.north.over())).shares.map(({ epoch }) => epoch)).toEqual([
        1,
      ]);
    });
  });

  it('boots nothing before a commit record exists', async () => {
    const { wallet, north, stageOne } = setUp();
    await stageOne(north, 1);
    await expect(loadSharesAtNodeBoot(wallet, north.over())).rejects.toMatchObject({ code: 'epoch-uncommitted' });
  });

  it('refuses a store that was rolled back', async () => {
    const { wallet, north, move } = setUp();
    await move(1);
    const old = copyOf(north.disk);
    await move(2);
    const rolledBack = { ...copyOf(old), state: north.disk.state };
    await expect(loadSharesAtNodeBoot(wallet, north.over(rolledBack))).rejects.toMatchObject({ code: 'epoch-stale' });
    await expect(runNextRefreshStep(wallet, north.over(rolledBack))).rejects.toMatchObject({ code: 'epoch-stale' });
  });

  it('does not believe its own store when its state is gone', async () => {
    const { wallet, north, south, move } = setUp();
    await move(1);
    const old = { ...copyOf(north.disk), state: undefined };
    await move(2);
    const stateless = { ...copyOf(north.disk), state: undefined };
    const code = (promise: Promise<unknown>, expected: string) =>
      expect(promise).rejects.toMatchObject({ code: expected });
    await code(loadSharesAtNodeBoot(wallet, north.over(copyOf(stateless))), 'state-missing');
    const elsewhere = new Map([['south', south.disk.statements]]);
    const { shares } = await loadSharesAtNodeBoot(wallet, north.over(stateless), { elsewhere });
    expect(shares[0].epoch).toBe(2);
    expect(stateless.state).toEqual({ committed: 2 });
    await code(loadSharesAtNodeBoot(wallet, north.over(copyOf(old)), { elsewhere }), 'epoch-stale');
    // What south acknowledged then, as the store has it that was rolled back, and what is said without south's.
    for (const stores of [['north'], ['north', 'south'], []]) {
      const own = new Map(stores.map((name) => [name, name === 'north' ? old.statements : south.disk.statements]));
      const expected = own.has('south') ? 'epoch-stale' : 'state-missing';
      await code(loadSharesAtNodeBoot(wallet, north.over(copyOf(old)), { elsewhere: own }), expected);
    }
    expect((await loadSharesAtNodeBoot(wallet, north.over(old), { firstBoot: true })).shares[0].epoch).toBe(1);
  });

  it('does not start on a share that another signed, or that was exchanged', async () => {
    const { wallet, north, south, move } = setUp();
    await move(1);
    const forged = copyOf(north.disk);
    forged.envelopes = south.disk.envelopes.map((one) => ({ ...one, node: 'north' }));
    await expect(loadSharesAtNodeBoot(wallet, north.over(forged))).rejects.toMatchObject({ code: 'statement-invalid' });
    const without = { ...copyOf(north.disk), envelopes: [] };
    await expect(loadSharesAtNodeBoot(wallet, north.over(without))).rejects.toMatchObject({
      code: 'share-undecryptable',
    });
  });

  it('counts statements of strangers and of other wallets for nothing', async () => {
    const { wallet, north, move } = setUp();
    const strangers = setUp();
    await strangers.move(1);
    relay(strangers.north.disk, north.disk);
    await expect(loadSharesAtNodeBoot(wallet, north.over())).rejects.toMatchObject({ code: 'epoch-uncommitted' });
    await move(1);
    expect((await loadSharesAtNodeBoot(wallet, north.over())).shares[0].epoch).toBe(1);
  });
});
