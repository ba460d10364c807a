import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { combineShares, splitSecret } from '../../core/shamir.ts';
import {
  decryptData,
  type SealEnvelope,
  DATA_KEY_BYTES,
  buildShareAad,
  type HsmEncryptedDataKeyShare,
} from './envelope.ts';
import type { HsmTokenClient } from './hsm-token-client.ts';

/*
 * The data key over several tokens. With a threshold of 1 every token gets the whole of it, which Shamir's scheme does
 * not do; else each gets a share of it (33 bytes, the last one its x-coordinate).
 */

/** One part of `key` for each of `count` tokens, `threshold` of which make it again. The caller wipes them. */
export async function splitDataKey(key: Uint8Array, count: number, threshold: number): Promise<Uint8Array[]> {
  if (threshold === 1) return Array.from({ length: count }, () => Uint8Array.from(key));
  return splitSecret(key, count, threshold);
}

/**
 * Every key that `threshold` of `parts` make, one after the other: with parts that are all as they should be the first
 * is the key, and only who decrypts with it can tell. The caller wipes each.
 */
export async function* combineShareSubsetsIntoDataKeys(
  parts: readonly Uint8Array[],
  threshold: number,
): AsyncGenerator<Uint8Array> {
  for (const chosen of choices(parts, threshold)) {
    const [first] = chosen;
    if (threshold === 1) {
      if (first !== undefined) yield Uint8Array.from(first);
      continue;
    }
    const fitting = chosen.every((part) => part.length === first?.length && part.length > 1);
    if (!fitting || new Set(chosen.map((part) => part.at(-1))).size < threshold) continue;
    yield await combineShares(chosen);
  }
}

/** Every choice of `count` of `items`, in order. */
function* choices<T>(items: readonly T[], count: number): Generator<T[]> {
  if (count === 0) {
    yield [];
    return;
  }
  for (const [index, item] of items.entries()) {
    for (const rest of choices(items.slice(index + 1), count - 1)) yield [item, ...rest];
  }
}

/**
 * The shares of a blob that may be a token's: the one that bears its name or serial number, else those that belong to
 * no other token of the seal, as after a token was given another name in the configuration.
 */
function candidates(
  envelope: SealEnvelope,
  token: HsmTokenClient,
  all: readonly HsmTokenClient[],
): readonly HsmEncryptedDataKeyShare[] {
  const own = findDataKeySharesForHsmToken(token, envelope);
  if (own.length > 0) return own;
  const names = new Set(all.map(({ settings }) => settings.name));
  return envelope.shares.filter((share) => !names.has(share.token));
}

/** The shares of a blob that bear a token's name or serial number. */
export function findDataKeySharesForHsmToken(
  { settings: { name, serial } }: HsmTokenClient,
  { shares }: SealEnvelope,
): readonly HsmEncryptedDataKeyShare[] {
  return shares.filter((share) => share.token === name || (serial !== undefined && share.serial === serial));
}

/**
 * Has a token of the seal decrypt its share of a blob. The caller wipes it.
 * @throws QuorateError `hsm-decryption-failed` when it has none, or none that its key decrypts; what the token said.
 */
export async function unwrapDataKeyShare(
  token: HsmTokenClient,
  envelope: SealEnvelope,
  all: readonly HsmTokenClient[],
): Promise<Uint8Array> {
  const { threshold, nonce } = envelope;
  let last: QuorateError | undefined;
  for (const share of candidates(envelope, token, all)) {
    try {
      return await token.ask('unwrap', { share, context: buildShareAad(threshold, share.token, nonce) });
    } catch (error) {
      if (!isQuorateError(error, 'hsm-decryption-failed')) throw error;
      last = error;
    }
  }
  throw last ?? new QuorateError('hsm-decryption-failed', 'this was encrypted without it');
}

/** Decrypts a blob's data with decrypted shares; undefined where these, or too few of them, do not make its key. */
export async function decryptWithDataKeyShares(
  parts: readonly Uint8Array[],
  envelope: SealEnvelope,
  aad: Uint8Array,
): Promise<Uint8Array | undefined> {
  for await (const key of combineShareSubsetsIntoDataKeys(parts, envelope.threshold)) {
    try {
      if (key.length !== DATA_KEY_BYTES) continue;
      const plaintext = decryptData(key, envelope, aad);
      if (plaintext !== undefined) return plaintext;
    } finally {
      key.fill(0);
    }
  }
  return undefined;
}
