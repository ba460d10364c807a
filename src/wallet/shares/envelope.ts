import { createHash, randomBytes } from 'node:crypto';
import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import { type HpkeDecryptor, hpkeEncrypt } from './hpke.ts';
import {
  base64Schema,
  epochSchema,
  plainText,
  statementHashSchema,
  timestampSchema,
  walletOrNodeNameSchema,
  parseSignedNodeStatement,
  type SignedNodeStatement,
  serialiseNodeStatement,
} from './sign-and-parse-status-statement.ts';

/** A secret sharing scheme's name. Schemes that quorate cannot verify are left to a verifier program. */
export const sharingSchemeSchema = v.pipe(v.string(), v.regex(/^[a-z0-9][a-z0-9.-]{0,31}$/));
export const mpcRunIdSchema = v.pipe(v.string(), v.regex(/^[A-Za-z0-9._:-]{1,128}$/));
export const curvePointSchema = v.pipe(v.string(), v.regex(/^(?:[0-9a-f]{2}){1,128}$/));
export const MAX_COMMITMENT_POINTS = 255;

/** Larger indexes are decimal strings, because JSON numbers lose precision. Each index has one canonical form. */
export const MAX_NUMERIC_SHARE_INDEX = 65_535;
export const MAX_SHARE_INDEX = 2n ** 256n - 1n;
const indexSchema = v.union([
  v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(MAX_NUMERIC_SHARE_INDEX)),
  v.pipe(
    v.string(),
    v.check(
      (text) =>
        /^[1-9]\d{4,77}$/.test(text) && BigInt(text) > MAX_NUMERIC_SHARE_INDEX && BigInt(text) <= MAX_SHARE_INDEX,
    ),
  ),
]);

/** Destroyed versions count too: their entries record who destroyed them. */
export const MAX_KEYRING_VERSIONS = 1000;
const keyringVersionSchema = v.strictObject({
  /** The epoch that added the key, so that no number ever stands for two keys. */
  version: epochSchema,
  created: timestampSchema,
  imported: v.boolean(),
  destroyed: v.exactOptional(v.strictObject({ by: plainText(80), time: timestampSchema })),
});
export type KeyringVersion = v.InferOutput<typeof keyringVersionSchema>;

/**
 * The public metadata of one node's share of one epoch, bound to its ciphertext as associated data. `hash` is the
 * SHA-256 of the salted share, so that a low-entropy share cannot be guessed from it.
 */
export const shareHeaderSchema = v.strictObject({
  wallet: walletOrNodeNameSchema,
  node: walletOrNodeNameSchema,
  epoch: epochSchema,
  /** The committed epoch that precedes this one; 0 for a wallet's first. */
  previous: v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(2 ** 32 - 1)),
  scheme: sharingSchemeSchema,
  threshold: v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255)),
  /** The node's x-coordinate or party id in the scheme. */
  index: indexSchema,
  /** The scheme's public commitment, the same for all nodes of an epoch: points in hexadecimal, constant term first. */
  commitment: v.pipe(v.array(curvePointSchema), v.maxLength(MAX_COMMITMENT_POINTS)),
  /** The run of the MPC protocol that produced the share, the same on all nodes. */
  run: v.exactOptional(mpcRunIdSchema),
  /** In a revert, the earlier epoch from which this share was taken. */
  from: v.exactOptional(epochSchema),
  /** The BIP 32 chain code, which determines the derived addresses together with the public key. */
  chainCode: v.exactOptional(statementHashSchema),
  /** Only in a keyring: its key versions, oldest first. */
  versions: v.exactOptional(v.pipe(v.array(keyringVersionSchema), v.maxLength(MAX_KEYRING_VERSIONS))),
  hash: statementHashSchema,
});

export type ShareHeader = v.InferOutput<typeof shareHeaderSchema>;

/** An encrypted key share in the KV store. The format and test vectors are in docs/format-wallet.md. */
export const SHARE_ENVELOPE_FORMAT = {
  format: 'quorate-share/1',
  schema: v.strictObject({
    header: shareHeaderSchema,
    key: v.pipe(v.string(), v.regex(/^(?:x25519|p256):[A-Za-z0-9+/]{43,88}={0,2}$/)),
    enc: base64Schema,
    ciphertext: base64Schema,
  }),
} as const;

export const MAX_MPC_SHARE_BYTES = 4 << 20;
const SALT_BYTES = 32;
const INFO = new TextEncoder().encode(SHARE_ENVELOPE_FORMAT.format);

/** @throws QuorateError `share-invalid` for a share that is empty or too large. */
export function assertShareSize({ length }: Uint8Array): void {
  if (length > 0 && length <= MAX_MPC_SHARE_BYTES) return;
  throw new QuorateError(
    'share-invalid',
    `a key share must have 1 to ${MAX_MPC_SHARE_BYTES} bytes, but this one has ${length}`,
    {
      hint: 'Check that the MPC program succeeded, and that this is the right file or file descriptor.',
    },
  );
}

/**
 * Encrypts `share` to the node's key of its epoch.
 * @returns the statement's text, which the node signs.
 * @throws QuorateError `share-invalid` (empty, too large), `key-unusable`.
 */
export async function encryptShareEnvelope(
  share: Uint8Array,
  header: Omit<ShareHeader, 'hash'>,
  key: string,
): Promise<string> {
  assertShareSize(share);
  const salted = new Uint8Array(SALT_BYTES + share.length);
  try {
    salted.set(randomBytes(SALT_BYTES));
    salted.set(share, SALT_BYTES);
    return await encryptSaltedShare(salted, { ...header, hash: sha256(salted) }, key);
  } finally {
    salted.fill(0);
  }
}

/**
 * Encrypts a share that is already salted, such as one from a backup.
 * @throws QuorateError as `assertShareMatchesHeaderHash`.
 */
export async function encryptSaltedShare(salted: Uint8Array, header: ShareHeader, key: string): Promise<string> {
  assertShareMatchesHeaderHash(salted, header);
  const { enc, ciphertext } = await hpkeEncrypt(key, salted, INFO, serialiseHeader(header));
  return serialiseNodeStatement(SHARE_ENVELOPE_FORMAT, {
    header,
    key,
    enc: encodeBase64(enc),
    ciphertext: encodeBase64(ciphertext),
  });
}

/**
 * Decrypts an envelope. The caller must have verified its node's signature.
 * @returns the salt and the share, which the caller wipes.
 * @throws QuorateError `statement-invalid`, `share-undecryptable`, `share-invalid` (hash mismatch).
 */
export async function decryptSaltedShare(envelope: SignedNodeStatement, decryptor: HpkeDecryptor): Promise<Uint8Array> {
  const { header, key, enc, ciphertext } = parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, envelope);
  if (key !== decryptor.key) {
    throw new QuorateError('share-undecryptable', 'the key share was encrypted to a different key', {
      hint: `Check that this is the right MPC node, and that it has the decryption key for key share epoch ${header.epoch} of ${header.wallet}.`,
    });
  }
  const encrypted = { enc: decodeBase64(enc), ciphertext: decodeBase64(ciphertext) };
  const salted = await decryptor.open(encrypted, INFO, serialiseHeader(header));
  try {
    assertShareMatchesHeaderHash(salted, header);
    return salted;
  } catch (error) {
    salted.fill(0);
    throw error;
  }
}

/** Returns the share without its salt, as a view: wiping `salted` wipes it too. */
export function stripShareSalt(salted: Uint8Array): Uint8Array {
  return salted.subarray(SALT_BYTES);
}

/** @throws QuorateError `share-invalid` unless the salted share matches the header's hash. */
export function assertShareMatchesHeaderHash(salted: Uint8Array, header: ShareHeader): void {
  if (salted.length > SALT_BYTES && sha256(salted) === header.hash) return;
  throw new QuorateError('share-invalid', 'the decrypted key share does not match the hash in its header', {
    hint: 'Do not start the node with this share: the program that encrypted it is faulty.',
  });
}

/** Returns the hexadecimal SHA-256 of a statement's text, by which other statements refer to it. */
export function sha256OfText(text: string): string {
  return createHash('sha256').update(text, 'utf8').digest('hex');
}

export function sha256(data: Uint8Array): string {
  return createHash('sha256').update(data).digest('hex');
}

function serialiseHeader(header: ShareHeader): Uint8Array {
  return new TextEncoder().encode(
    serialiseNodeStatement({ format: SHARE_ENVELOPE_FORMAT.format, schema: shareHeaderSchema }, header),
  );
}

function encodeBase64(data: Uint8Array): string {
  return Buffer.from(data).toString('base64');
}

function decodeBase64(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, 'base64'));
}
