import { Readable } from 'node:stream';
import { format, inspect } from 'node:util';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createKeyring } from '../../../src/wallet/library/keyring.ts';
import { type KeyringHandover, NodeError, readHandover, readKeyring } from '../../../src/wallet/library/node.ts';
import { fromHex, readWith, toHex, tryOpen, VECTORS } from './keyring-vectors.ts';

const SHARE = Buffer.from('canary-share');
const KEY = Buffer.from('canary-key-with-thirty-two-bytes');
const ENTRY = { version: 4, imported: false, key: KEY.toString('base64') };
/** "canary" as text, base64, hexadecimal and a list of bytes. */
const LEAK = /canary|Y2FuYXJ5|63 ?61 ?6e|99,\s+97,\s+110|"0":99/;
const WALLET_SHARE = {
  ...{ epoch: 1, scheme: 'dkls23', threshold: 2, index: 0, indexes: { north: 0 }, commitment: [] },
  ...{ challenge: '00'.repeat(32), share: SHARE.toString('base64') },
};

const withKeyring = (changes: object): object => ({
  ...VECTORS.handover,
  tls: { node: 'canary-tls', peers: 'roots' },
  keyring: { ...VECTORS.handover.keyring, keys: [ENTRY], ...changes },
});
const load = (changes: object = {}): KeyringHandover => readWith(readKeyring, withKeyring(changes));

function catchError(work: () => unknown): NodeError {
  try {
    work();
  } catch (error) {
    if (!(error instanceof NodeError)) throw error;
    expect(inspect(error, { showHidden: true })).not.toMatch(LEAK);
    return error;
  }
  throw new Error('nothing was thrown');
}

describe('the test vectors', () => {
  const keyring = readWith(readKeyring, VECTORS.handover);

  it.each(VECTORS.valid)('open with $comment', ({ keyId, sealed, plaintext, version }) => {
    expect(tryOpen(keyring, keyId, fromHex(sealed))).toEqual({ plaintext });
    expect(keyring.getVersion(fromHex(sealed))).toBe(version);
  });

  it.each(VECTORS.invalid)('do not open with $comment', ({ keyId, sealed, error }) => {
    expect(tryOpen(keyring, keyId, fromHex(sealed))).toEqual({ error });
  });

  it('are counted by version, from an iterable and from an asynchronous one', async () => {
    const records = [...VECTORS.valid, ...VECTORS.invalid].map(({ sealed }) => fromHex(sealed));
    const stream: AsyncIterable<Uint8Array> = Readable.from(records);
    for (const { time, ...report } of [keyring.createUsageReport(records), await keyring.createUsageReport(stream)]) {
      const { challenge } = VECTORS.handover.keyring;
      const owner = { format: 'quorate-keyring-usage/1', keyring: 'customers', node: 'north', challenge };
      expect(report).toEqual({ ...owner, ...VECTORS.usage });
      expect(Math.abs(Date.now() - Date.parse(time))).toBeLessThan(60_000);
    }
  });
});

describe('a keyring', () => {
  it('seals with the current version, not the highest, and with a new nonce each time', () => {
    const keyring = readWith(readKeyring, VECTORS.handover);
    const records = Array.from({ length: 5000 }, () => keyring.seal('a', SHARE));
    expect(keyring.createUsageReport(records).records).toEqual({ 4: records.length });
    expect(new Set(records.map((sealed) => toHex(sealed.subarray(5, 17)))).size).toBe(records.length);
  });

  it('returns records and shares in dedicated memory', () => {
    const { seal, open } = load();
    const sealed = seal('a', SHARE);
    expect([sealed.buffer.byteLength, open('a', sealed).buffer.byteLength]).toEqual([SHARE.length + 33, SHARE.length]);
  });

  it('seals a large share, and leaves it unchanged', () => {
    const { seal, open } = load();
    const share = Buffer.alloc(1024 * 1024, 7);
    expect([share.equals(open('a', seal('a', share))), share.length]).toEqual([true, 1024 * 1024]);
  });

  it('returns imported keys, and does not seal with them', () => {
    const keyring = load({ current: undefined, keys: [{ version: 1, imported: true, key: 'YWJj' }] });
    expect([keyring.versions, toHex(keyring.getKey(1))]).toEqual([[{ version: 1, imported: true }], '616263']);
    expect(catchError(() => keyring.seal('a', SHARE)).hint).toContain('quorate keyring rotate customers');
    expect(catchError(() => keyring.getKey(2)).code).toBe('key-version-missing');
  });

  it('keeps its key when the caller wipes the original or a copy', () => {
    const key = Buffer.from(KEY);
    const keys = [{ version: 4, imported: false, key }];
    const keyring = createKeyring({ name: 'customers', node: 'north', epoch: 4, challenge: '', current: 4, keys });
    key.fill(0);
    keyring.getKey(4).fill(0);
    expect(load().open('a', keyring.seal('a', SHARE))).toEqual(SHARE);
  });

  it.each<unknown>(['', 'canary\ud800', '\udc00canary', 'canary'.repeat(171), 7, undefined, SHARE])(
    'rejects an invalid key ID (case %#)',
    (keyId) => {
      const { seal, open } = load();
      expect(catchError(() => seal(keyId as string, SHARE)).code).toBe('key-id-invalid');
      expect(catchError(() => open(keyId as string, seal('canary\ufffd', SHARE))).code).toBe('key-id-invalid');
    },
  );

  it('rejects text in place of bytes, and counts it as unreadable', () => {
    const { seal, open, createUsageReport } = load();
    const text = 'canary'.repeat(9) as unknown as Uint8Array;
    expect(catchError(() => seal('a', text)).code).toBe('share-invalid');
    expect(catchError(() => open('a', text)).code).toBe('record-invalid');
    expect(catchError(() => open('canary', seal('a', SHARE))).code).toBe('record-rejected');
    expect(createUsageReport([text, null as unknown as Uint8Array])).toMatchObject({ unreadable: 2 });
  });

  it('shows no secret when it is printed, serialised or copied', () => {
    const keyring = load();
    const output = [
      format('%s %o %O %j', keyring, keyring, keyring, { ...keyring }),
      inspect(keyring, { depth: null, showHidden: true, getters: true }),
      inspect(keyring, { depth: null, showHidden: true, customInspect: false }),
    ].join('');
    expect(output).toContain('customers');
    expect(output).not.toMatch(LEAK);
  });

  it('refuses every use of a secret after wipe()', () => {
    const { seal, open, getKey, tls, wipe } = load();
    const sealed = seal('a', SHARE);
    expect(tls?.node).toBe('canary-tls');
    wipe();
    for (const use of [() => seal('a', SHARE), () => open('a', sealed), () => getKey(4), () => tls?.node]) {
      expect(catchError(use).code).toBe('handover-wiped');
    }
  });
});

describe('the handover of a keyring', () => {
  it("accompanies a wallet's shares, and is wiped with them", () => {
    const document = { ...withKeyring({}), wallet: 'treasury', shares: [WALLET_SHARE] };
    const { keyring, wipe } = readWith(readHandover, document);
    expect(readWith(readKeyring, document).open('a', keyring!.seal('a', SHARE))).toEqual(SHARE);
    wipe();
    expect(catchError(() => keyring?.getKey(4)).code).toBe('handover-wiped');
  });

  it('names the fix when the program calls the wrong function', () => {
    expect(catchError(() => readWith(readHandover, withKeyring({}))).hint).toContain('readKeyring()');
    const wallet = { wallet: 'treasury', node: 'north', shares: [WALLET_SHARE] };
    expect(catchError(() => readWith(readKeyring, wallet)).code).toBe('keyring-missing');
  });

  it.each<[string, object]>([
    ['no name', { name: undefined }],
    ['an invalid challenge', { challenge: 'canary' }],
    ['an unlisted current version', { current: 5 }],
    ['an imported current version', { keys: [{ ...ENTRY, imported: true }] }],
    ['a version twice', { keys: [ENTRY, ENTRY] }],
    ['too large a version', { keys: [ENTRY, { ...ENTRY, version: 2 ** 32 + 4 }] }],
    ['a short key', { keys: [{ ...ENTRY, key: 'Y2FuYXJ5' }] }],
    ['invalid base64', { keys: [{ ...ENTRY, key: 'canary!!' }] }],
    ['a key of unknown origin', { keys: [{ ...ENTRY, imported: undefined }] }],
  ])('is rejected with %s', (_name, changes) => {
    expect(catchError(() => load(changes)).code).toBe('handover-invalid');
  });
});

describe('open, with generated input', () => {
  const keyring = readWith(readKeyring, VECTORS.handover);
  const RUNS = { seed: 20_240_131, numRuns: 3000 };
  const keyIds = fc.string({ unit: 'binary', minLength: 1 });
  const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });

  it('returns the sealed bytes, only for the same key ID', () => {
    const property = fc.property(keyIds, keyIds, bytes, (keyId, other, share) => {
      fc.pre(keyId !== other);
      // A database driver may return a view into a larger buffer.
      const sealed = Buffer.concat([SHARE, keyring.seal(keyId, share), SHARE]).subarray(SHARE.length, -SHARE.length);
      expect(tryOpen(keyring, keyId, sealed)).toEqual({ plaintext: toHex(share) });
      expect(tryOpen(keyring, other, sealed)).toEqual({ error: 'record-rejected' });
    });
    fc.assert(property, RUNS);
  });

  it('throws a NodeError for every flipped bit and every truncation', () => {
    const sealed = keyring.seal('a', SHARE);
    for (let bit = 0; bit < sealed.length * 8; bit += 1) {
      const flipped = sealed.map((byte, offset) => (offset === bit >> 3 ? byte ^ (1 << (bit % 8)) : byte));
      expect(tryOpen(keyring, 'a', flipped)).toHaveProperty('error');
      expect(tryOpen(keyring, 'a', sealed.subarray(0, bit >> 3))).toHaveProperty('error');
    }
  });

  it('throws a NodeError for a spliced record', () => {
    const vectors = fc.constantFrom(...VECTORS.valid);
    const insertions = fc.uint8Array({ maxLength: 20 });
    const property = fc.property(vectors, fc.nat(80), fc.nat(20), insertions, (vector, start, count, insertion) => {
      const sealed = fromHex(vector.sealed);
      const changed = Buffer.concat([sealed.subarray(0, start), insertion, sealed.subarray(start + count)]);
      fc.pre(!changed.equals(sealed));
      expect(tryOpen(keyring, vector.keyId, changed)).toHaveProperty('error');
    });
    fc.assert(property, RUNS);
  });

  it('throws a NodeError for arbitrary bytes and values', () => {
    const withHeader = bytes.map((rest) => Buffer.concat([fromHex('0100000004'), rest]));
    const records = fc.oneof(bytes, withHeader, fc.anything({ withTypedArray: true }));
    const property = fc.property(fc.oneof(keyIds, fc.anything()), records, (keyId, sealed) => {
      expect(tryOpen(keyring, keyId as string, sealed as Uint8Array)).toHaveProperty('error');
    });
    fc.assert(property, RUNS);
  });
});
