import { createPrivateKey, createPublicKey, type KeyObject, sign, verify } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { parseRawPublicKey, formatRawPublicKey } from './public-key.ts';

/** Ed25519 (RFC 8032), or P-256 with SHA-256 (FIPS 186-5) if the private key is in a PKCS#11 token. */
type SigningScheme = 'ed25519' | 'p256';

/** A node's pinned signing key: `ed25519:` or `p256:` and the raw public key (32 or 65 bytes) in base64. */
export type PinnedSigningKey = string;

/** Signs for one node, without exposing the private key. */
export interface NodeSigner {
  readonly key: PinnedSigningKey;
  /** Signs `bytes`. The signature has 64 bytes in both schemes (P-256: r and s, IEEE P1363). */
  sign(bytes: Uint8Array): Promise<Uint8Array>;
  /** The reason why this node cannot sign. Reading a share needs no signature, so the node can still boot. */
  readonly absent?: QuorateError;
}

/** Returns a signer that fails with `absent`, for a node whose signing key is missing or is not the pinned one. */
export function createAlwaysFailingSigner(absent: QuorateError): NodeSigner {
  return { key: '', absent, sign: () => Promise.reject(absent) };
}

const RAW_KEY_BYTES: Readonly<Record<SigningScheme, number>> = { ed25519: 32, p256: 65 };
const SIGNATURE_BYTES = 64;
/** The DER of a SubjectPublicKeyInfo up to the raw key (RFC 8410 and RFC 5480). */
const SPKI_HEAD: Readonly<Record<SigningScheme, Uint8Array>> = {
  ed25519: Buffer.from('302a300506032b6570032100', 'hex'),
  p256: Buffer.from('3059301306072a8648ce3d020106082a8648ce3d030107034200', 'hex'),
};

export function isValidSigningKey(text: string): boolean {
  return parse(text) !== undefined;
}

/**
 * Parses a pinned key into a KeyObject.
 * @throws QuorateError `key-unusable`.
 */
export function parseSigningPublicKey(key: PinnedSigningKey): KeyObject {
  const parsed = parse(key);
  if (parsed === undefined) throw unusableKeyError();
  return parsed;
}

/**
 * Reports whether `signature` is valid for `key` and `bytes`.
 * @throws QuorateError as `parseSigningPublicKey`.
 */
export function isValidNodeSignature(key: PinnedSigningKey, bytes: Uint8Array, signature: Uint8Array): boolean {
  const publicKey = parseSigningPublicKey(key);
  if (signature.length !== SIGNATURE_BYTES) return false;
  return publicKey.asymmetricKeyType === 'ed25519'
    ? verify(null, bytes, publicKey, signature)
    : verify('sha256', bytes, { key: publicKey, dsaEncoding: 'ieee-p1363' }, signature);
}

/**
 * Creates a signer from a PKCS#8 PEM private key.
 * @throws QuorateError `key-unusable`.
 */
export function createSignerFromPem(pem: string): NodeSigner {
  let key: KeyObject;
  try {
    key = createPrivateKey(pem);
  } catch {
    throw unusableKeyError();
  }
  const scheme = getKeyScheme(key);
  const spki = createPublicKey(key).export({ type: 'spki', format: 'der' });
  return {
    key: formatRawPublicKey(scheme, spki.subarray(spki.length - RAW_KEY_BYTES[scheme])),
    sign: (bytes) =>
      Promise.resolve(
        scheme === 'ed25519' ? sign(null, bytes, key) : sign('sha256', bytes, { key, dsaEncoding: 'ieee-p1363' }),
      ),
  };
}

function getKeyScheme(key: KeyObject): SigningScheme {
  if (key.asymmetricKeyType === 'ed25519') return 'ed25519';
  if (key.asymmetricKeyType === 'ec' && key.asymmetricKeyDetails?.namedCurve === 'prime256v1') return 'p256';
  throw unusableKeyError();
}

/** Caches parsed keys, because a wallet has few keys and many statements. */
const parsedKeys = new Map<PinnedSigningKey, KeyObject>();

function parse(key: PinnedSigningKey): KeyObject | undefined {
  const cached = parsedKeys.get(key);
  if (cached !== undefined) return cached;
  const parsed = parseRawPublicKey(key, RAW_KEY_BYTES);
  if (parsed === undefined) return undefined;
  try {
    const der = Buffer.concat([SPKI_HEAD[parsed.scheme], parsed.raw]);
    const publicKey = createPublicKey({ key: der, format: 'der', type: 'spki' });
    parsedKeys.set(key, publicKey);
    return publicKey;
  } catch {
    return undefined; // not a point of the curve
  }
}

function unusableKeyError(): QuorateError {
  return new QuorateError('key-unusable', 'the signing key is invalid or of an unsupported type', {
    hint: 'Use an Ed25519 or P-256 key, written as "ed25519:" or "p256:" and base64.',
  });
}
