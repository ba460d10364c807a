import * as fc from 'fast-check';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import * as v from 'valibot';
import {
  type ShareHeader,
  sha256OfText,
  MAX_MPC_SHARE_BYTES,
  decryptSaltedShare,
  encryptShareEnvelope,
  SHARE_ENVELOPE_FORMAT,
  stripShareSalt,
} from '../../../src/wallet/shares/envelope.ts';
import { type HpkeDecryptor, createDecryptorFromPem } from '../../../src/wallet/shares/hpke.ts';
import { isValidSigningKey, createSignerFromPem } from '../../../src/wallet/shares/signing.ts';
import {
  isStatementSignedWithKey,
  parseNodeStatement,
  signedNodeStatementSchema,
  signNodeStatement,
} from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';

const PKCS8 = { type: 'pkcs8', format: 'pem' } as const;
const opener = createDecryptorFromPem(generateKeyPairSync('x25519').privateKey.export(PKCS8).toString());
const openShare = async (text: string, key: HpkeDecryptor): Promise<Uint8Array> =>
  stripShareSalt(await decryptSaltedShare({ node: 'north', text, signature: '' }, key));
const header: Omit<ShareHeader, 'hash'> = {
  wallet: 'treasury',
  node: 'north',
  epoch: 2,
  previous: 1,
  scheme: 'opaque',
  threshold: 2,
  index: 1,
  commitment: [],
};
const vectorSchema = v.strictObject({
  encryptionKey: v.string(),
  signingKey: v.string(),
  pinned: v.string(),
  share: v.string(),
  signed: signedNodeStatementSchema,
  hash: v.string(),
});

describe('an envelope', () => {
  it('of the first format stays readable', async () => {
    const file = join(import.meta.dirname, 'vector-1.json');
    const vector = v.parse(vectorSchema, JSON.parse(await readFile(file, 'utf8')));
    const share = await openShare(vector.signed.text, createDecryptorFromPem(vector.encryptionKey));
    expect(new TextDecoder().decode(share)).toBe(vector.share);
    expect(sha256OfText(vector.signed.text)).toBe(vector.hash);
    expect(isStatementSignedWithKey(SHARE_ENVELOPE_FORMAT.format, vector.signed, vector.pinned)).toBe(true);
    const signer = createSignerFromPem(vector.signingKey);
    expect(await signNodeStatement(SHARE_ENVELOPE_FORMAT.format, vector.signed.text, 'north', signer)).toEqual(
      vector.signed,
    );
  });

  it('gives back any share', async () => {
    await fc.assert(
      fc.asyncProperty(fc.uint8Array({ minLength: 1, maxLength: 4096 }), async (share) => {
        const text = await encryptShareEnvelope(share, header, opener.key);
        expect(await openShare(text, opener)).toEqual(new Uint8Array(share));
      }),
      { numRuns: 30 },
    );
  });

  it('gives back the largest share, with the largest index', async () => {
    const share = randomBytes(MAX_MPC_SHARE_BYTES);
    const text = await encryptShareEnvelope(
      share,
      { ...header, index: (2n ** 256n - 1n).toString(), run: 'r-1' },
      opener.key,
    );
    expect(share.equals(await openShare(text, opener))).toBe(true);
  });

  it('is never the same twice, nor is the hash in it', async () => {
    const seal = async () => encryptShareEnvelope(new Uint8Array([1]), header, opener.key);
    const [a, b] = [
      parseNodeStatement(SHARE_ENVELOPE_FORMAT, await seal()),
      parseNodeStatement(SHARE_ENVELOPE_FORMAT, await seal()),
    ];
    expect(a.header.hash).not.toBe(b.header.hash);
    expect(a.ciphertext).not.toBe(b.ciphertext);
  });

  it('refuses shares that are empty or too large', async () => {
    const { key } = opener;
    for (const length of [0, MAX_MPC_SHARE_BYTES + 1]) {
      await expect(encryptShareEnvelope(new Uint8Array(length), header, key)).rejects.toMatchObject({
        code: 'share-invalid',
      });
    }
  });

  it('is bound to every part of its header', async () => {
    const text = await encryptShareEnvelope(new Uint8Array(40).fill(7), header, opener.key);
    const envelope = parseNodeStatement(SHARE_ENVELOPE_FORMAT, text);
    for (const change of [
      { wallet: 'other' },
      { node: 'south' },
      { epoch: 3 },
      { previous: 0 },
      { scheme: 'other' },
      { threshold: 1 },
      { index: 2 },
      { commitment: ['00'] },
      { hash: '0'.repeat(64) },
    ]) {
      const forged = JSON.stringify({ ...envelope, header: { ...envelope.header, ...change } });
      await expect(openShare(forged, opener)).rejects.toMatchObject({ code: 'share-undecryptable' });
    }
    const other = createDecryptorFromPem(generateKeyPairSync('x25519').privateKey.export(PKCS8).toString());
    await expect(openShare(text, other)).rejects.toMatchObject({ code: 'share-undecryptable' });
  });

  it('has one spelling only', async () => {
    const text = await encryptShareEnvelope(new Uint8Array([1]), header, opener.key);
    const { header: inner, ...rest } = parseNodeStatement(SHARE_ENVELOPE_FORMAT, text);
    for (const other of [
      ` ${text}`,
      JSON.stringify({ ...rest, header: inner }),
      JSON.stringify({ header: inner, ...rest, more: 1 }),
      JSON.stringify({ header: { ...inner, epoch: '2' }, ...rest }),
      text.replace('"epoch":2', '"epoch":2.0'),
      text.slice(0, -1),
      '',
    ]) {
      expect(() => parseNodeStatement(SHARE_ENVELOPE_FORMAT, other)).toThrow(
        expect.objectContaining({ code: 'statement-invalid' }),
      );
    }
  });
});

describe('a signature', () => {
  const ed25519 = createSignerFromPem(generateKeyPairSync('ed25519').privateKey.export(PKCS8).toString());
  const p256 = createSignerFromPem(
    generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export(PKCS8).toString(),
  );

  it.each([ed25519, p256])('is good for its text, its kind and its key', async (signer) => {
    const { key } = signer;
    const signed = await signNodeStatement('kind/1', 'text', 'north', signer);
    expect(isStatementSignedWithKey('kind/1', signed, key)).toBe(true);
    expect(isStatementSignedWithKey('kind/2', signed, key)).toBe(false);
    expect(isStatementSignedWithKey('kind/1', { ...signed, text: 'other' }, key)).toBe(false);
    expect(isStatementSignedWithKey('kind/1', signed, undefined)).toBe(false);
    expect(isStatementSignedWithKey('kind/1', { ...signed, signature: '' }, key)).toBe(false);
    expect(isStatementSignedWithKey('kind/1', signed, (signer === p256 ? ed25519 : p256).key)).toBe(false);
  });

  it('is made and checked with keys of two schemes', () => {
    for (const { key } of [ed25519, p256]) expect(isValidSigningKey(key)).toBe(true);
    for (const wrong of [
      '',
      'ed25519:',
      `rsa:${ed25519.key}`,
      `${p256.key}=`,
      `p256:${Buffer.alloc(65, 4).toString('base64')}`,
    ]) {
      expect(isValidSigningKey(wrong)).toBe(false);
    }
  });
});
