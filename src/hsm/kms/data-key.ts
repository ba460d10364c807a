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
 * Splits the data key across HSM tokens. With a threshold of 1, which Shamir's scheme does not support, every token
 * gets the whole key. Otherwise each gets a share of 33 bytes, the last of which is its x-coordinate.
 */

/** Splits `key` into one part per HSM token, `threshold` of which reconstruct it. The caller wipes the parts. */
export async function splitDataKeyWithShamir(key: Uint8Array, count: number, threshold: number): Promise<Uint8Array[]> {
  if (threshold === 1) return Array.from({ length: count }, () => Uint8Array.from(key));
  return splitSecret(key, count, threshold);
}

/**
 * Yields the candidate key from each subset of `threshold` parts. If all parts are intact the first candidate is
 * correct, but only decryption can confirm it. The caller wipes each candidate.
 */
export async function* listCandidateDataKeys(
  parts: readonly Uint8Array[],
  threshold: number,
): AsyncGenerator<Uint8Array> {
  for (const subset of combinations(parts, threshold)) {
    const [first] = subset;
    if (threshold === 1) {
      if (first !== undefined) yield Uint8Array.from(first);
      continue;
    }
    const haveSameLength = subset.every((part) => part.length === first?.length && part.length > 1);
    if (!haveSameLength || new Set(subset.map((part) => part.at(-1))).size < threshold) continue;
    yield await combineShares(subset);
  }
}

/** Yields every combination of `count` items, in order. */
function* combinations<T>(items: readonly T[], count: number): Generator<T[]> {
  if (count === 0) {
    yield [];
    return;
  }
  for (const [index, item] of items.entries()) {
    for (const rest of combinations(items.slice(index + 1), count - 1)) yield [item, ...rest];
  }
}

/**
 * Returns the shares of a blob that may belong to an HSM token: those with its name or serial number, or else those
 * that belong to no configured token, as after a rename in the configuration.
 */
function findCandidateShares(
  envelope: SealEnvelope,
  token: HsmTokenClient,
  tokens: readonly HsmTokenClient[],
): readonly HsmEncryptedDataKeyShare[] {
  const matching = findDataKeySharesForHsmToken(token, envelope);
  if (matching.length > 0) return matching;
  const names = new Set(tokens.map(({ settings }) => settings.name));
  return envelope.shares.filter((share) => !names.has(share.token));
}

/** Returns the shares of a blob that carry an HSM token's name or serial number. */
export function findDataKeySharesForHsmToken(
  { settings: { name, serial } }: HsmTokenClient,
  { shares }: SealEnvelope,
): readonly HsmEncryptedDataKeyShare[] {
  return shares.filter((share) => share.token === name || (serial !== undefined && share.serial === serial));
}

/**
 * Decrypts an HSM token's share of a blob on that token. The caller wipes the result.
 * @throws QuorateError `hsm-decryption-failed` if the blob has no share that the token's key decrypts; the token's
 * errors.
 */
export async function unwrapDataKeyShare(
  token: HsmTokenClient,
  envelope: SealEnvelope,
  tokens: readonly HsmTokenClient[],
): Promise<Uint8Array> {
  const { threshold, nonce } = envelope;
  let lastError: QuorateError | undefined;
  for (const share of findCandidateShares(envelope, token, tokens)) {
    try {
      return await token.ask('unwrap', { share, context: buildShareAad(threshold, share.token, nonce) });
    } catch (error) {
      if (!isQuorateError(error, 'hsm-decryption-failed')) throw error;
      lastError = error;
    }
  }
  throw lastError ?? new QuorateError('hsm-decryption-failed', 'the stored data has no share for this HSM token');
}

/** Decrypts a blob's data with decrypted shares. Returns undefined if they do not reconstruct its key. */
export async function decryptWithDataKeyShares(
  parts: readonly Uint8Array[],
  envelope: SealEnvelope,
  aad: Uint8Array,
): Promise<Uint8Array | undefined> {
  for await (const key of listCandidateDataKeys(parts, envelope.threshold)) {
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
