import { secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it } from 'vitest';
import { getEvidencePolicy } from '../../../src/config/readiness.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { verifyPublicCommitment } from '../../../src/wallet/shares/feldman-commitment.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { syncShareStatusStatements } from '../../../src/wallet/shares/sync-share-status-statements.ts';
import {
  type CommitmentChecker,
  type MpcNodeKvStoreContents,
  verifyWallet,
} from '../../../src/wallet/shares/verify.ts';
import { toWalletFindingJson, walletFinding, type WalletFinding } from '../../../src/wallet/shares/wallet-finding.ts';
import { makeWorld } from './simulated-wallet.ts';

const { BASE, Fn } = secp256k1.Point;

/** Two nodes with shares of 7 + 5x (and of another polynomial with the same key at epoch 2). */
function setUp() {
  const world = makeWorld(['north', 'south']);
  const { wallet, all, stageOne } = world;
  const stageAll = async (epoch: number, key = 7n, slope = 5n * BigInt(epoch)): Promise<void> => {
    for (const [at, node] of all.entries()) {
      const value = (key + slope * BigInt(at + 1)) % Fn.ORDER;
      await stageOne(node, epoch, {
        scheme: 'feldman-secp256k1',
        commitment: [BASE.multiply(key).toHex(), BASE.multiply(slope).toHex()],
        share: new Uint8Array(Buffer.from(value.toString(16).padStart(64, '0'), 'hex')),
      });
    }
  };
  const check: CommitmentChecker = async ([first]) => {
    if (first === undefined) throw new Error('no header');
    const publicKey = await verifyPublicCommitment(first);
    return publicKey === undefined ? { by: 'nobody' } : { publicKey, by: 'quorate' };
  };
  const stores = (): MpcNodeKvStoreContents[] =>
    all.map(({ disk, over }) => ({ node: over().name, statements: disk.statements, envelopes: disk.envelopes }));
  const verify = (seen: readonly MpcNodeKvStoreContents[] = stores()) =>
    verifyWallet(wallet, seen, check, getEvidencePolicy(undefined));
  return { ...world, stageAll, stores, verify };
}

const severities = (findings: readonly WalletFinding[]): string[] => [
  ...new Set(findings.map(({ severity }) => severity)),
];
const wrong = (findings: readonly WalletFinding[]): string[] =>
  findings
    .filter(({ severity }) => severity === 'error')
    .map(({ code, node, message }) => `${code} ${node ?? '-'}: ${message}`);

describe('verifying a wallet', () => {
  it('finds all well where it is, at every stage of a move', async () => {
    const { stageAll, settle, verify, north, wallet } = setUp();
    expect(severities(await verify())).toEqual(['ok', 'note']);
    for (const epoch of [1, 2]) {
      await stageAll(epoch);
      expect(wrong(await verify())).toEqual([]);
      await runNextRefreshStep(wallet, north.over());
      expect(wrong(await verify())).toEqual([]);
      await settle();
      expect(severities(await verify())).toEqual(['ok']);
    }
  });

  it('says what is missing, and where', async () => {
    const { stageAll, settle, verify, stores, south } = setUp();
    await stageAll(1);
    const staged = await verify();
    expect(staged.filter(({ severity }) => severity === 'note').map(({ node, epoch }) => node ?? epoch)).toEqual([
      'north',
      'south',
      undefined,
      1,
    ]);
    await settle();
    const [first, second] = stores() as [MpcNodeKvStoreContents, MpcNodeKvStoreContents];
    const away = new QuorateError('server-unreachable', 'south refused the connection');
    const unreachable = await verify([first, { ...second, statements: away, envelopes: away }]);
    expect(unreachable).toContainEqual(
      expect.objectContaining({ code: 'kv-store', severity: 'unchecked', node: 'south' }),
    );
    const denied = { ...second, envelopes: new QuorateError('denied', 'no') };
    expect(severities(await verify([first, denied]))).toEqual(['ok', 'note']);
    south.disk.statements = south.disk.statements.slice(0, 2);
    expect(severities(await verify())).toEqual(['ok', 'note']);
  });

  it('sees a rollback without reading the shares, also after the statements were copied back', async () => {
    const { wallet, all, stageAll, settle, verify, stores, south } = setUp();
    await stageAll(1);
    await settle();
    const asOperator = () => stores().map((one) => ({ ...one, envelopes: new QuorateError('denied', 'no') }));
    south.disk.statements = [];
    await syncShareStatusStatements(
      wallet,
      all.map(({ over }) => ({ node: over().name, store: over().store })),
    );
    expect(wrong(await verify(asOperator()))).toEqual([expect.stringMatching(/^store-rolled-back .*south/)]);
    expect(await runNextRefreshStep(wallet, south.over())).toEqual({ did: 'acknowledged', epoch: 1 });
    expect(wrong(await verify(asOperator()))).toEqual([]);
  });

  it('finds every forgery in a store', async () => {
    const { stageAll, settle, verify, south, north } = setUp();
    await stageAll(1);
    await settle();
    const sound = { statements: south.disk.statements, envelopes: south.disk.envelopes };
    const find = async (change: Partial<typeof sound>): Promise<string[]> => {
      Object.assign(south.disk, sound, change);
      return wrong(await verify());
    };
    expect(await find({})).toEqual([]);
    const [one] = sound.statements;
    const [envelope] = sound.envelopes;
    if (one === undefined || envelope === undefined) throw new Error('there are some');
    const forged = { ...one, text: one.text.replace('"threshold":2', '"threshold":1') };
    expect(await find({ statements: [...sound.statements, forged] })).toHaveLength(1);
    expect(await find({ envelopes: [] })).toEqual([expect.stringContaining('encrypted-share south')]);
    expect(await find({ envelopes: north.disk.envelopes })).toEqual([expect.stringContaining('encrypted-share south')]);
    expect(await find({ envelopes: [{ ...envelope, signature: one.signature }] })).toHaveLength(1);
    expect(await find({ envelopes: [{ ...envelope, text: '{}' }] })).toHaveLength(2);
  });

  it('names both thresholds if the threshold was changed after staging', async () => {
    const { wallet, stageAll, stores } = setUp();
    await stageAll(1);
    const findings = await verifyWallet(
      { ...wallet, threshold: 1 },
      stores(),
      () => Promise.resolve({ by: 'nobody' }),
      getEvidencePolicy(undefined),
    );
    expect(wrong(findings)).toEqual([
      "commit-record -: treasury, epoch 1: north stored a share with threshold 2, but the wallet's threshold is 1",
    ]);
  });

  it('finds another set under the same name: another key, or no point of the curve', async () => {
    const { stageAll, settle, verify } = setUp();
    await stageAll(1);
    await stageAll(2, 8n);
    await settle(0);
    expect(wrong(await verify())).toEqual([expect.stringMatching(/^public-key -: .*epochs 1 and 2/)]);
  });
});

describe('the JSON of a finding', () => {
  it.each([
    ['ok', 'good'],
    ['note', 'open'],
    ['error', 'wrong'],
    ['unchecked', 'unreachable'],
  ] as const)('reports the severity %s as the verdict %s', (severity, verdict) => {
    expect(toWalletFindingJson(walletFinding('backup', severity, 'text'))).toStrictEqual({ verdict, text: 'text' });
  });

  it('appends the fix to the text, and omits the codes', () => {
    const finding = walletFinding('share', 'error', 'no key', { node: 'north', epoch: 2 });
    const json = toWalletFindingJson({ ...finding, fix: 'Restore it.', error: 'file-missing' });
    expect(json).toStrictEqual({ verdict: 'wrong', node: 'north', epoch: 2, text: 'no key. Restore it.' });
  });
});

describe('a public commitment', () => {
  const good = [BASE.multiply(7n).toHex(), BASE.multiply(5n).toHex()];
  const header = { scheme: 'feldman-secp256k1', threshold: 2, index: 1, commitment: good };

  it('gives the public key, and is refused where it is none', async () => {
    expect(await verifyPublicCommitment(header)).toBe(good[0]);
    expect(await verifyPublicCommitment({ ...header, scheme: 'cggmp21' })).toBeUndefined();
    const opposite = BASE.multiply(5n).negate().toHex();
    for (const commitment of [good.slice(1), [good[0] ?? '', '00'], [BASE.multiply(5n).toHex(), opposite]]) {
      await expect(verifyPublicCommitment({ ...header, commitment })).rejects.toMatchObject({
        code: 'commitment-mismatch',
      });
    }
  });
});
