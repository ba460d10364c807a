import { createPublicKey, verify } from 'node:crypto';

/** Verifies an Ed25519 signature with Node alone, as a blockchain would. All values are hexadecimal. */
export function verifyEd25519Signature(publicKey: string, message: string, signature: string): boolean {
  if (!/^[\da-f]{64}$/.test(publicKey) || !/^[\da-f]{128}$/.test(signature)) return false;
  const x = Buffer.from(publicKey, 'hex').toString('base64url');
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } });
  return verify(null, Buffer.from(message, 'hex'), key, Buffer.from(signature, 'hex'));
}
