import { createPublicKey, generateKeyPairSync, sign, verify } from 'node:crypto';
import * as v from 'valibot';
import { canonicalJson } from '../../record/line-format.ts';

/**
 * The Ed25519 key with which one `ceremony run` or `ceremony resume` signs its invitations and status messages. The
 * verification words cover the public key, so one comparison authenticates every later message. The private key exists
 * only in that process's memory: a resumed ceremony has a new key and new words.
 */

export const ceremonySessionSignatureSchema = v.strictObject({
  key: v.pipe(v.string(), v.regex(/^[\w-]{43}$/)),
  /** Orders the sessions of one ceremony. */
  started: v.pipe(v.string(), v.isoTimestamp()),
  /** Orders the messages of one session, so that a replayed message is ignored. */
  sequence: v.pipe(v.number(), v.safeInteger(), v.minValue(1)),
  signature: v.pipe(v.string(), v.regex(/^[\w-]{86}$/)),
});

export type CeremonySessionSignature = v.InferOutput<typeof ceremonySessionSignatureSchema>;

type MessageKind = 'invitation' | 'status';

export interface CeremonySessionSigningKey {
  /** Returns the message with the next sequence number and a signature. */
  sign<T extends object>(kind: MessageKind, message: T): T & { readonly session: CeremonySessionSignature };
}

export function createCeremonySessionSigningKey(now = new Date()): CeremonySessionSigningKey {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const key = publicKey.export({ format: 'jwk' }).x ?? '';
  let sequence = 0;
  return {
    sign(kind, message) {
      sequence += 1;
      const session = { key, started: now.toISOString(), sequence };
      const signature = sign(null, signedBytes(kind, { ...message, session }), privateKey).toString('base64url');
      return { ...message, session: { ...session, signature } };
    },
  };
}

/** Checks a message's signature with the key that the message names. The caller decides whether to trust that key. */
export function hasValidCeremonySessionSignature(
  kind: MessageKind,
  message: { readonly session: CeremonySessionSignature },
): boolean {
  const { signature, ...session } = message.session;
  try {
    const key = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x: session.key }, format: 'jwk' });
    return verify(null, signedBytes(kind, { ...message, session }), key, Buffer.from(signature, 'base64url'));
  } catch {
    return false;
  }
}

function signedBytes(kind: MessageKind, message: object): Buffer {
  return Buffer.from(`quorate-${kind}\n${canonicalJson(message)}`);
}
