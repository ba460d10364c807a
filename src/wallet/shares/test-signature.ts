import { ed25519 } from '@noble/curves/ed25519.js';
import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import type { ShareValidityEvidence } from './share-version-state.ts';

type Algorithm = Extract<ShareValidityEvidence, { type: 'signature' }>['algorithm'];
type Verify = (signature: Uint8Array, message: Uint8Array, key: Uint8Array) => boolean;

const verifyEcdsa: Verify = (signature, message, key) => {
  // MPC libraries return r and s, r and s with a recovery id, or DER, and not all of them normalise s.
  const forms = [
    { bytes: signature, format: 'der' },
    { bytes: signature.length === 65 ? signature.subarray(0, 64) : signature, format: 'compact' },
  ] as const;
  // Some sign the 32 bytes as the digest, and others hash them with SHA-256 first.
  return forms.some(({ bytes, format }) =>
    [false, true].some((prehash) =>
      tryVerify(() => secp256k1.verify(bytes, message, key, { format, prehash, lowS: false })),
    ),
  );
};

const ALGORITHMS: readonly (readonly [Algorithm, Verify])[] = [
  // The strict rules of RFC 8032 reject small-order keys, for which signatures can be forged.
  ['ed25519', (signature, message, key) => ed25519.verify(signature, message, key, { zip215: false })],
  ['ecdsa', verifyEcdsa],
  [
    'bip340',
    (signature, message, key) => schnorr.verify(signature, message, key.length > 32 ? key.subarray(1, 33) : key),
  ],
];

/** Returns the algorithm under which `signature` is valid for the message and public key, all in hexadecimal. */
export function findAlgorithmThatVerifies(signature: string, message: string, key: string): Algorithm | undefined {
  const decodeHex = (hex: string): Uint8Array => Uint8Array.from(Buffer.from(hex, 'hex'));
  return ALGORITHMS.find(([, verify]) =>
    tryVerify(() => verify(decodeHex(signature), decodeHex(message), decodeHex(key))),
  )?.[0];
}

/** Returns false if `verify` throws, as the library does for a signature or key of another algorithm's length. */
function tryVerify(verify: () => boolean): boolean {
  try {
    return verify();
  } catch {
    return false;
  }
}
