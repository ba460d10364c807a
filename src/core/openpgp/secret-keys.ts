import { decrypt, decryptKey, type Message, type PrivateKey, readMessage, readPrivateKeys } from 'openpgp';
import { QuorateError } from '../errors.ts';
import { decodeTextLeniently } from '../text-encoding.ts';
import { Secret } from '../secret.ts';
import { findArmouredBlocks, isBinaryPgp } from './armour.ts';
import { decodePgpMessage } from './message.ts';

/** See `OpenPgp.isLocked`. */
export async function isKeyFilePassphraseProtected(keyFile: Uint8Array): Promise<boolean> {
  return !(await readSecretKey(keyFile)).isDecrypted();
}

/** See `OpenPgp.decryptWithKeyFile`. */
export async function decryptWithKeyFile(input: Uint8Array, keyFile: Uint8Array, passphrase?: Secret): Promise<Secret> {
  const message = await parsePgpMessage(input);
  return decryptPgpMessage(message, await unlock(await readSecretKey(keyFile), passphrase));
}

/** @throws QuorateError `share-undecryptable`. */
export async function parsePgpMessage(input: Uint8Array): Promise<Message<Uint8Array>> {
  const binaryMessage = decodePgpMessage(input);
  return readMessage({ binaryMessage }).catch(() => {
    throw createUndecryptableError(
      'the message is damaged',
      'Use the original encrypted file, as the ceremony wrote it.',
    );
  });
}

/** Decrypts with an unlocked key. The caller wipes the result. @throws QuorateError `share-undecryptable`. */
export async function decryptPgpMessage(message: Message<Uint8Array>, key: PrivateKey): Promise<Secret> {
  // An all-zero key ID hides the recipient, so any key may match.
  const isRecipient = message.getEncryptionKeyIDs().some((id) => /^0+$/.test(id.toHex()) || key.getKeys(id).length > 0);
  if (!isRecipient)
    throw createUndecryptableError(
      'the message is encrypted to another key',
      'Use the encrypted share file that has your name in its file name.',
    );
  const decrypted: { readonly data: unknown } = await decrypt({ message, decryptionKeys: key, format: 'binary' }).catch(
    () => {
      throw createUndecryptableError(
        'this key does not decrypt the message',
        'The message is damaged, or encrypted to another key.',
      );
    },
  );
  const { data } = decrypted;
  if (!(data instanceof Uint8Array)) throw new QuorateError('bug', 'OpenPGP.js returned text instead of bytes');
  try {
    return new Secret(data);
  } finally {
    data.fill(0);
  }
}

/** @throws QuorateError `key-unusable`. */
export async function readSecretKey(keyFile: Uint8Array): Promise<PrivateKey> {
  const keys = await (
    isBinaryPgp(keyFile)
      ? readPrivateKeys({ binaryKeys: keyFile })
      : readPrivateKeys({ armoredKeys: extractKeyBlock(keyFile) })
  ).catch(() => []);
  const [key] = keys;
  if (key === undefined || keys.length > 1) {
    throw new QuorateError('key-unusable', 'the key file does not contain exactly one OpenPGP secret key', {
      hint: 'Create the file with `gpg --export-secret-keys FINGERPRINT`, or omit --key to decrypt with gpg.',
    });
  }
  return key;
}

/**
 * Returns the text's only armoured block, without a byte order mark or Windows line endings. Otherwise returns the
 * whole text, for the library to reject.
 */
function extractKeyBlock(keyFile: Uint8Array): string {
  const text = decodeTextLeniently(keyFile);
  const [block, ...others] = findArmouredBlocks(text);
  return block === undefined || others.length > 0 ? text : block.text;
}

/** Unlocks a key. The library takes the passphrase only as a string, which cannot be wiped. */
async function unlock(key: PrivateKey, passphrase: Secret | undefined): Promise<PrivateKey> {
  if (key.isDecrypted()) return key;
  if (passphrase === undefined)
    throw createUndecryptableError('the key file requires a passphrase', 'Enter the passphrase.');
  try {
    return await decryptKey({ privateKey: key, passphrase: passphrase.exposeText() });
  } catch {
    throw createUndecryptableError(
      'wrong passphrase for the key file',
      'Try again. Unlike a smart card, a key file is not locked by wrong attempts.',
    );
  }
}

function createUndecryptableError(message: string, hint: string): QuorateError {
  return new QuorateError('share-undecryptable', message, { hint });
}
