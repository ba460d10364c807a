import { QuorateError } from '../../core/errors.ts';
import type { KeyringVersion, ShareHeader } from '../shares/envelope.ts';

/* A keyring is stored as a share: each live version's key, preceded by its length, in the order of the header. */

export const KEYRING_SCHEME = 'keyring';
export const GENERATED_KEY_BYTES = 32;
export const MAX_IMPORTED_KEY_BYTES = 1024;
const LENGTH_BYTES = 2;

export interface KeyringKey {
  readonly version: number;
  readonly imported: boolean;
  readonly key: Uint8Array;
}

/** The one key that a program gets instead of the keyring. */
export interface FixedKey {
  readonly version: number;
  readonly encoding: 'raw' | 'hex' | 'base64';
}

export function listLiveVersions({ versions = [] }: Pick<ShareHeader, 'versions'>): KeyringVersion[] {
  return versions.filter(({ destroyed }) => destroyed === undefined);
}

/** Returns the share, which the caller wipes. */
export function encodeKeyringKeys(keys: readonly Uint8Array[]): Uint8Array {
  const share = new Uint8Array(keys.reduce((sum, { length }) => sum + LENGTH_BYTES + length, 0));
  let offset = 0;
  for (const key of keys) {
    new DataView(share.buffer).setUint16(offset, key.length);
    share.set(key, offset + LENGTH_BYTES);
    offset += LENGTH_BYTES + key.length;
  }
  return share;
}

/**
 * Returns the keys as views: wiping `share` wipes them too.
 * @throws QuorateError `share-invalid` unless the share holds exactly the header's live versions.
 */
export function decodeKeyringKeys(header: Pick<ShareHeader, 'versions'>, share: Uint8Array): KeyringKey[] {
  let offset = 0;
  const keys = listLiveVersions(header).map(({ version, imported }): KeyringKey => {
    const length = ((share[offset] ?? 0) << 8) | (share[offset + 1] ?? 0);
    offset += LENGTH_BYTES + length;
    return { version, imported, key: share.subarray(offset - length, offset) };
  });
  const isWellFormed = keys.every(({ imported, key }) =>
    imported ? key.length > 0 : key.length === GENERATED_KEY_BYTES,
  );
  if (keys.length > 0 && isWellFormed && offset === share.length) return keys;
  throw new QuorateError('share-invalid', 'the stored keyring does not hold the key versions that its header lists', {
    hint: 'Check that "kind: keyring" in quorate.yaml is set for keyrings only. If it is, restore the keyring from its backup.',
  });
}

/**
 * Returns the live versions that may encrypt data: those in a backup that was read back. A version's number is the
 * epoch that added it, and no epoch is added before its predecessor is backed up.
 */
export function listUsableVersions(
  header: Pick<ShareHeader, 'epoch' | 'versions'>,
  isBackedUp: boolean,
): KeyringVersion[] {
  return listLiveVersions(header).filter(({ version }) => isBackedUp || version < header.epoch);
}

/** Returns the version that seals new records. An imported key may be a weak password, so it never does. */
export function findSealingVersion(usable: readonly KeyringVersion[]): number | undefined {
  return usable.findLast(({ imported }) => !imported)?.version;
}
