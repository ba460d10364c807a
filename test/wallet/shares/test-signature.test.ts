import { createECDH, generateKeyPairSync, type KeyObject, randomBytes, sign } from 'node:crypto';
import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import { bytesToHex } from '@noble/curves/utils.js';
import { describe, expect, it } from 'vitest';
import { findAlgorithmThatVerifies } from '../../../src/wallet/shares/test-signature.ts';
import { isSamePublicKey } from '../../../src/wallet/shares/wallet-public-key-check.ts';

const message = randomBytes(32);
const rawKey = (key: KeyObject, length: number): string =>
  key.export({ type: 'spki', format: 'der' }).subarray(-length).toString('hex');

const edwards = generateKeyPairSync('ed25519');
const openssl = generateKeyPairSync('ec', { namedCurve: 'secp256k1' });
const { secretKey, publicKey } = secp256k1.keygen();
const overDigest = secp256k1.sign(message, secretKey, { prehash: false });
const { r, s } = secp256k1.Signature.fromBytes(overDigest);
const highS = new secp256k1.Signature(r, secp256k1.Point.Fn.neg(s)).toBytes();

describe.each<[string, string, Uint8Array, string]>([
  ['Ed25519', 'ed25519', sign(null, message, edwards.privateKey), rawKey(edwards.publicKey, 32)],
  ['ECDSA of the digest', 'ecdsa', overDigest, bytesToHex(publicKey)],
  ['ECDSA with a recovery id', 'ecdsa', Uint8Array.of(...overDigest, 27), bytesToHex(publicKey)],
  ['ECDSA with a high s', 'ecdsa', highS, bytesToHex(publicKey)],
  ['ECDSA of OpenSSL in DER', 'ecdsa', sign('sha256', message, openssl.privateKey), rawKey(openssl.publicKey, 65)],
  [
    'BIP 340 with an x-only key',
    'bip340',
    schnorr.sign(message, secretKey),
    bytesToHex(schnorr.getPublicKey(secretKey)),
  ],
  ['BIP 340 with a compressed key', 'bip340', schnorr.sign(message, secretKey), bytesToHex(publicKey)],
])('%s', (_, algorithm, signature, key) => {
  it('is accepted', () => {
    expect(findAlgorithmThatVerifies(bytesToHex(signature), message.toString('hex'), key)).toBe(algorithm);
  });

  it('is refused for another message, and with a changed bit', () => {
    expect(findAlgorithmThatVerifies(bytesToHex(signature), randomBytes(32).toString('hex'), key)).toBeUndefined();
    const changed = Uint8Array.from(signature, (byte, at) => (at === 20 ? byte ^ 1 : byte));
    expect(findAlgorithmThatVerifies(bytesToHex(changed), message.toString('hex'), key)).toBeUndefined();
  });
});

it('the signature that anybody can make for the neutral point of Ed25519 is refused', () => {
  const neutral = `01${'00'.repeat(31)}`;
  expect(findAlgorithmThatVerifies(`${neutral}${'00'.repeat(32)}`, message.toString('hex'), neutral)).toBeUndefined();
});

it('the compressed and the uncompressed form of a key are the same key', () => {
  for (let count = 0; count < 16; count += 1) {
    const ecdh = createECDH('secp256k1');
    const long = ecdh.generateKeys('hex');
    const short = ecdh.getPublicKey('hex', 'compressed');
    const negated = `${short.startsWith('02') ? '03' : '02'}${short.slice(2)}`;
    expect([isSamePublicKey(long, short), isSamePublicKey(long, negated)]).toEqual([true, false]);
  }
});
