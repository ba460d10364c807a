import { concatBytes } from '../../core/bytes.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { createCipheriv, createDecipheriv, createSecretKey } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { OAEP_HASHES, type OaepHash } from '../pkcs11/mechanisms.ts';
import type { BlobInfo } from './protobuf-messages.ts';

/*
 * The format of the blobs that the server stores. docs/format-kms.md specifies it for readers without this program. No
 * change here may make a stored blob unreadable.
 */

/** The seal's type, which the server stores and compares at every start: it never changes. */
export const SEAL_TYPE = 'quorate-kms';
const FORMAT = 'quorate-kms/1';

/** AES-256-GCM. */
export const DATA_KEY_BYTES = 32;
export const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const CIPHER = 'aes-256-gcm';

/** Identifies a key and its HSM token. */
export interface HsmKeyReference {
  /** The HSM token's serial number, which distinguishes tokens with the same name. */
  readonly serial: string;
  /** The key's label and CKA_ID (hexadecimal). */
  readonly key: string;
  readonly id: string;
  readonly mechanism: SealMechanism;
}

/** One token's part of the data key, encrypted by the token. */
export interface HsmEncryptedDataKeyShare extends HsmKeyReference {
  /** The token's name in the configuration. */
  readonly token: string;
  /** RSA-OAEP only. */
  readonly hash?: OaepHash;
  /** AES-GCM only. */
  readonly iv?: Uint8Array;
  /** The ciphertext. With AES-GCM, it ends with the tag. */
  readonly text: Uint8Array;
}

export interface SealEnvelope {
  /** The number of shares that reconstruct the data key. With 1, each share is the data key. */
  readonly threshold: number;
  readonly shares: readonly HsmEncryptedDataKeyShare[];
  readonly nonce: Uint8Array;
  /** The ciphertext, followed by the tag. */
  readonly data: Uint8Array;
  /** The share list as serialised in the blob. The data is bound to exactly these bytes. */
  readonly wrapped: Uint8Array;
}

/** Builds the additional authenticated data for an HSM token's share. Only AES-GCM uses it. */
export function buildShareAad(threshold: number, token: string, nonce: Uint8Array): Uint8Array {
  return utf8(JSON.stringify([FORMAT, threshold, token, toBase64(nonce)]));
}

/** Serialises the shares for storage. */
export function encodeEncryptedDataKeyShares(
  threshold: number,
  shares: readonly HsmEncryptedDataKeyShare[],
): Uint8Array {
  const list = shares.map(({ iv, text, token, serial, key, id, mechanism, hash }) => ({
    ...{ token, serial, key, id, mechanism },
    ...omitUndefined({ hash }),
    ...(iv === undefined ? {} : { iv: toBase64(iv) }),
    text: toBase64(text),
  }));
  return utf8(JSON.stringify({ format: FORMAT, threshold, shares: list }));
}

/**
 * Encrypts `plaintext` under the data key.
 * @param aad the server's additional authenticated data; usually empty.
 */
export function encryptData(
  key: Uint8Array,
  plaintext: Uint8Array,
  { nonce, wrapped, aad }: { readonly nonce: Uint8Array; readonly wrapped: Uint8Array; readonly aad: Uint8Array },
): Uint8Array {
  // Pass a KeyObject: Node's type detection for other inputs takes longer than the rest of the encryption.
  const cipher = createCipheriv(CIPHER, createSecretKey(key), nonce);
  cipher.setAAD(buildDataAad(wrapped, aad));
  return concatBytes([cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
}

/** Reverses `encryptData`. Returns undefined if the key, data, shares or `aad` differ from those of the encryption. */
export function decryptData(
  key: Uint8Array,
  { nonce, data, wrapped }: SealEnvelope,
  aad: Uint8Array,
): Uint8Array | undefined {
  const decipher = createDecipheriv(CIPHER, createSecretKey(key), nonce);
  decipher.setAAD(buildDataAad(wrapped, aad));
  decipher.setAuthTag(data.subarray(-TAG_BYTES));
  const plaintext = decipher.update(data.subarray(0, -TAG_BYTES));
  try {
    decipher.final();
    return plaintext;
  } catch {
    plaintext.fill(0);
    return undefined;
  }
}

/**
 * Parses a blob.
 * @throws QuorateError `hsm-decryption-failed` if it is from another seal, in a later format, or corrupt.
 */
export function readEnvelope({ ciphertext, iv, wrappedKey, keyId }: BlobInfo): SealEnvelope {
  const stored = parseShareList(wrappedKey);
  if (stored === undefined) {
    throw new QuorateError(
      'hsm-decryption-failed',
      `the server's stored data was encrypted by another seal, not by quorate-kms${keyId === '' ? '' : ` (its key: ${quoteForMessage(keyId)})`}: start the server with that seal, and migrate to quorate-kms`,
    );
  }
  if (stored['format'] !== FORMAT) {
    throw new QuorateError(
      'hsm-decryption-failed',
      `the server's stored data has the format ${quoteForMessage(stored['format'])}, but this quorate-kms only reads ${FORMAT}: install a newer version`,
    );
  }
  const { threshold } = stored;
  const list = Array.isArray(stored['shares']) ? (stored['shares'] as unknown[]) : [];
  const shares = list.map(readShare);
  if (
    typeof threshold !== 'number' ||
    !Number.isSafeInteger(threshold) ||
    threshold < 1 ||
    shares.length < threshold ||
    iv.length !== NONCE_BYTES ||
    ciphertext.length < TAG_BYTES
  ) {
    throw createCorruptBlobError();
  }
  return { threshold, shares, nonce: iv, data: ciphertext, wrapped: wrappedKey };
}

function readShare(value: unknown): HsmEncryptedDataKeyShare {
  const entry = isRecord(value) ? value : {};
  const text = (name: string): string => {
    const field = entry[name];
    if (typeof field !== 'string') throw createCorruptBlobError();
    return field;
  };
  const mechanism = SEAL_MECHANISMS.find((one) => one === entry['mechanism']);
  const hash = OAEP_HASHES.find((one) => one === entry['hash']);
  if (mechanism === undefined || (mechanism === 'rsa-oaep') !== (hash !== undefined)) throw createCorruptBlobError();
  return {
    ...{ token: text('token'), serial: text('serial'), key: text('key'), id: text('id'), mechanism },
    ...omitUndefined({ hash }),
    ...(mechanism === 'aes-gcm' ? { iv: fromBase64(text('iv')) } : {}),
    text: fromBase64(text('text')),
  };
}

function buildDataAad(wrapped: Uint8Array, aad: Uint8Array): Uint8Array {
  // The list is length-prefixed, so that bytes cannot be moved between it and `aad`.
  const length = new Uint8Array(8);
  new DataView(length.buffer).setBigUint64(0, BigInt(wrapped.length));
  return concatBytes([utf8(FORMAT), length, wrapped, aad]);
}

function parseShareList(bytes: Uint8Array): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
    return isRecord(value) && typeof value['format'] === 'string' && value['format'].startsWith('quorate-kms/')
      ? value
      : undefined;
  } catch {
    return undefined;
  }
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function createCorruptBlobError(): QuorateError {
  return new QuorateError('hsm-decryption-failed', "the server's stored data is corrupt");
}

function quoteForMessage(value: unknown): string {
  return JSON.stringify(String(value).slice(0, 80));
}

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
const toBase64 = (value: Uint8Array): string => Buffer.from(value).toString('base64');
const fromBase64 = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'base64'));

export const SEAL_MECHANISMS = ['aes-gcm', 'rsa-oaep'] as const;

export type SealMechanism = (typeof SEAL_MECHANISMS)[number];

/** A key that an HSM token has used, with the token's slot. */
export interface HsmKeyInSlot extends HsmKeyReference {
  readonly slot: bigint;
}
