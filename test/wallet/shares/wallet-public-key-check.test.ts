import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it } from 'vitest';
import { serialiseSharesForNodeProgram } from '../../../src/wallet/shares/exec-with-shares.ts';
import { verifyShareCommitment } from '../../../src/wallet/shares/feldman-commitment.ts';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { parseKeyShareJson } from '../../../src/wallet/shares/share-input.ts';
import { isSamePublicKey } from '../../../src/wallet/shares/wallet-public-key-check.ts';
import { makeWorld } from './simulated-wallet.ts';

const { BASE, Fn } = secp256k1.Point;
const X = BASE.toHex().slice(2);
const CHAIN_CODE = 'c0'.repeat(32);

describe('an x-only public key', () => {
  it('equals the points with its x-coordinate, which differ from each other', () => {
    expect(
      [`02${X}`, `03${X}`, BASE.toHex(false)].map((point) => isSamePublicKey(X, point) && isSamePublicKey(point, X)),
    ).toEqual([true, true, true]);
    expect([isSamePublicKey(`02${X}`, `03${X}`), isSamePublicKey(X, BASE.double().toHex())]).toEqual([false, false]);
  });

  it('can be pinned, and can begin a Feldman commitment', async () => {
    const key = Buffer.from(schnorr.getPublicKey(Fn.toBytes(1n))).toString('hex');
    const header = {
      scheme: 'feldman-secp256k1',
      threshold: 2,
      index: 3,
      commitment: [key, BASE.multiply(5n).toHex()],
    };
    expect(await verifyShareCommitment(header, Fn.toBytes(16n))).toBe('checked');
    const { north, stageOne } = makeWorld(['north', 'south'], 2, undefined, { publicKey: key });
    await stageOne(north, 1, { ...header, share: Fn.toBytes(16n) });
    await expect(stageOne(north, 2, { commitment: [BASE.double().toHex()] })).rejects.toMatchObject({
      code: 'commitment-mismatch',
    });
  });
});

describe('a chain code', () => {
  it('is handed over, inherited by the next epoch, and never changed', async () => {
    const { wallet, all, north, stageOne, settle, move } = makeWorld(['north', 'south']);
    await move(1);
    for (const node of all) await stageOne(node, 2, { chainCode: CHAIN_CODE });
    await settle();
    await expect(stageOne(north, 3, { chainCode: 'c1'.repeat(32) })).rejects.toThrow(/different chain code/);
    await move(3);
    const { shares } = await loadSharesAtNodeBoot(wallet, north.over());
    const handover: unknown = JSON.parse(
      Buffer.from(serialiseSharesForNodeProgram('treasury', 'north', shares)).toString(),
    );
    expect(handover).toMatchObject({ shares: [{ epoch: 3, chainCode: CHAIN_CODE }] });
  });

  it('must be the same on all nodes', async () => {
    const { wallet, north, south, stageOne, carry } = makeWorld(['north', 'south']);
    await stageOne(north, 1, { chainCode: CHAIN_CODE });
    await stageOne(south, 1);
    carry();
    await expect(runNextRefreshStep(wallet, north.over())).rejects.toMatchObject({ code: 'epoch-conflict' });
  });

  it('has 32 bytes', () => {
    const parse = (chainCode: unknown) => parseKeyShareJson(JSON.stringify({ share: 'AA==', chainCode }));
    expect(parse(`0x${CHAIN_CODE.toUpperCase()}`).chainCode).toBe(CHAIN_CODE);
    for (const invalid of ['c0', `${CHAIN_CODE}00`, 7])
      expect(() => parse(invalid)).toThrow(/chainCode must have 32 bytes/);
  });
});

describe('a commit record', () => {
  it("is not signed if it would be too large for the node's own files", async () => {
    const names = Array.from({ length: 21 }, (_, index) => `node-${index}`);
    const { wallet, all, stageOne } = makeWorld(names);
    const commitment = Array.from({ length: 255 }, () => 'ab'.repeat(128));
    for (const node of all) await stageOne(node, 1, { commitment });
    const [first] = all;
    if (first === undefined) throw new Error('no node');
    first.disk.statements = all.flatMap(({ disk }) => disk.statements);
    await expect(runNextRefreshStep(wallet, first.over())).rejects.toThrow(/too large for a backup/);
    expect(first.disk.state?.decided).toBeUndefined();
  });
});
