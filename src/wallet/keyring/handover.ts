import { concatBytes } from '../../core/bytes.ts';
import { QuorateError } from '../../core/errors.ts';
import { encodeSecretHex } from '../../core/hex.ts';
import { encodeBase64Bytes } from '../shares/exec-with-shares.ts';
import type { LoadedKeyShare } from '../shares/load-shares-at-boot.ts';
import { decodeKeyringKeys, findSealingVersion, type FixedKey, listUsableVersions } from './keys.ts';

/**
 * Serialises the hand-over's `keyring` object. A version without a backup is included, so that it can open records,
 * but is not `current`. The caller wipes the result.
 * @throws QuorateError `backup-missing` if no version has a backup.
 */
export function serialiseKeyring(loaded: LoadedKeyShare): Uint8Array {
  const { header, share, epoch, challenge, isBackedUp } = loaded;
  const usable = listUsableVersions(header, isBackedUp);
  if (usable.length === 0) throw notBackedUpError(loaded);
  const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
  const fields = JSON.stringify({ name: header.wallet, epoch, challenge, current: findSealingVersion(usable) });
  const parts = [
    encode(`${fields.slice(0, -1)},"keys":[`),
    ...decodeKeyringKeys(header, share).flatMap(({ version, imported, key }, position) => [
      encode(`${position === 0 ? '' : ','}{"version":${version},"imported":${imported},"key":"`),
      encodeBase64Bytes(key),
      encode('"}'),
    ]),
    encode(']}'),
  ];
  const result = concatBytes(parts);
  for (const part of parts) part.fill(0);
  return result;
}

/**
 * Returns one version's key, for a program that takes a fixed key. The caller wipes it.
 * @throws QuorateError `usage` (no such version), `backup-missing`.
 */
export function serialiseKey(loaded: LoadedKeyShare, { version, encoding }: FixedKey): Uint8Array {
  const { header, share, isBackedUp } = loaded;
  const keys = decodeKeyringKeys(header, share);
  const key = keys.find((one) => one.version === version)?.key;
  if (key === undefined) {
    throw new QuorateError('usage', `the keyring ${header.wallet} has no key version ${version} on ${header.node}`, {
      hint: `Its versions are ${keys.map((one) => one.version).join(', ')}. Use the one that encrypts the program's data.`,
    });
  }
  if (!listUsableVersions(header, isBackedUp).some((one) => one.version === version)) throw notBackedUpError(loaded);
  if (encoding !== 'hex') return encoding === 'raw' ? Uint8Array.from(key) : encodeBase64Bytes(key);
  const hex = encodeSecretHex(key);
  try {
    return hex.expose((bytes) => Uint8Array.from(bytes));
  } finally {
    hex.wipe();
  }
}

function notBackedUpError({ header: { wallet, node, epoch } }: LoadedKeyShare): QuorateError {
  return new QuorateError(
    'backup-missing',
    `key version ${epoch} of ${wallet} is withheld until its backup has been read back`,
    {
      hint: `Run: quorate shares backup ${wallet} --node ${node}`,
    },
  );
}
