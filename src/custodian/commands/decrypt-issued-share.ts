import { parseShare, type Share } from '../../ceremony-protocol/shares/share.ts';
import { isQuorateError } from '../../core/errors.ts';
import type { OpenPgp } from '../../core/openpgp/openpgp.ts';
import type { Secret } from '../../core/secret.ts';
import type { CustodianKeys } from '../cli/custodian-keys.ts';

/** The key that decrypts a share: the custodian's own (the custodian key, or gpg), or a secret key in a file. */
export type ShareDecryptionKey =
  | { readonly kind: 'keys'; readonly keys: CustodianKeys }
  | {
      readonly kind: 'file';
      readonly openpgp: OpenPgp;
      /** The bytes of the key file. */
      readonly key: Secret;
      /** Called only if the key is locked. The result is wiped after use. */
      readonly passphrase: () => Promise<Secret>;
    };

/**
 * Decrypts a message. The caller wipes the result.
 * @throws QuorateError as `GpgCli.decrypt`, `OpenPgp.decryptWithKeyFile`.
 */
async function decryptWithChosenKey(message: Uint8Array, decryptionKey: ShareDecryptionKey): Promise<Secret> {
  if (decryptionKey.kind === 'keys') return await decryptionKey.keys.decrypt(message);
  const { openpgp, passphrase: askPassphrase } = decryptionKey;
  return await decryptionKey.key.expose(async (key) => {
    if (!(await openpgp.isLocked(key))) return await openpgp.decryptWithKeyFile(message, key);
    const passphrase = await askPassphrase();
    try {
      return await openpgp.decryptWithKeyFile(message, key, passphrase);
    } finally {
      passphrase.wipe();
    }
  });
}

/** Decrypts an issued share, of a cluster with one share or with several. The caller wipes its bytes. */
export async function decryptIssuedShare(message: Uint8Array, decryptionKey: ShareDecryptionKey): Promise<Share> {
  const text = await decryptWithChosenKey(message, decryptionKey);
  try {
    return parseIssuedShare(text);
  } finally {
    text.wipe();
  }
}

/** Parses a share of either length, for text that a server wrote or that a roster checks afterwards. */
export function parseIssuedShare(text: Secret): Share {
  try {
    return parseShare(text);
  } catch (error) {
    if (!isQuorateError(error, 'share-invalid')) throw error;
    try {
      return parseShare(text, { single: true });
    } catch {
      throw error;
    }
  }
}
