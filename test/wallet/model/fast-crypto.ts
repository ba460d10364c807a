import { hash } from 'node:crypto';
import { QuorateError } from '../../../src/core/errors.ts';
import type { HpkeDecryptor } from '../../../src/wallet/shares/hpke.ts';
import type { NodeSigner } from '../../../src/wallet/shares/signing.ts';

/*
 * Stand-ins for signatures and encryption, so that ten thousand histories fit into a test run. They keep the properties
 * that the protocol relies on: a signature fits one key and one text, and a ciphertext opens with one key and one header.
 * The real algorithms have their own tests, and the other tests of the protocol use them.
 */

const tag = (key: string, bytes: Uint8Array): Buffer => hash('md5', Buffer.concat([Buffer.from(key), bytes]), 'buffer');

let created = 0;
export const newKey = (): string => `x25519:${(created += 1).toString().padStart(43, '0')}=`;

export const signerFor = (key: string): NodeSigner => ({ key, sign: (bytes) => Promise.resolve(tag(key, bytes)) });

export const isValidNodeSignature = (key: string, bytes: Uint8Array, signature: Uint8Array): boolean =>
  tag(key, bytes).equals(signature);

export const hpkeEncrypt = (key: string, plaintext: Uint8Array, _: Uint8Array, header: Uint8Array) =>
  Promise.resolve({ enc: tag(key, header), ciphertext: Uint8Array.from(plaintext) });

export const openerFor = (key: string): HpkeDecryptor => ({
  key,
  open: ({ enc, ciphertext }, _, header) =>
    tag(key, header).equals(enc)
      ? Promise.resolve(Uint8Array.from(ciphertext))
      : Promise.reject(new QuorateError('share-undecryptable', 'another key')),
});

export const signChallenge = (challenge: string, key: string): string => `${key}${challenge}`;

export const findAlgorithmThatVerifies = (signature: string, challenge: string, key: string): 'ed25519' | undefined =>
  signature === signChallenge(challenge, key) ? 'ed25519' : undefined;
