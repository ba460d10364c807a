import { createMessage, decrypt, encrypt, readKey, readMessage } from 'openpgp';
import { QuorateError } from '../errors.ts';
import type { Secret } from '../secret.ts';
import type { PgpPublicKeyInfo } from './openpgp.ts';

/** See `OpenPgp.encryptToKey`. */
export async function encryptToKey(plaintext: Uint8Array, { binaryBase64 }: PgpPublicKeyInfo): Promise<string> {
  const encryptionKeys = (await readKey({ binaryKey: Buffer.from(binaryBase64, 'base64') })).toPublic();
  const armoured: unknown = await encrypt({ message: await createMessage({ binary: plaintext }), encryptionKeys });
  if (typeof armoured === 'string') return armoured;
  throw new QuorateError('bug', 'OpenPGP.js returned a stream instead of bytes');
}

/** See `OpenPgp.encryptWithPassphrase`. The library takes the passphrase only as a string, which cannot be wiped. */
export async function encryptWithPassphrase(plaintext: Uint8Array, passphrase: Secret): Promise<Uint8Array> {
  const message = await createMessage({ binary: plaintext });
  return asBytes(await encrypt({ message, passwords: [passphrase.exposeText()], format: 'binary' }));
}

/** See `OpenPgp.decryptWithPassphrase`. */
export async function decryptWithPassphrase(message: Uint8Array, passphrase: Secret): Promise<Uint8Array | undefined> {
  const decrypted: { readonly data: unknown } | undefined = await readMessage({ binaryMessage: message })
    .then((read) => decrypt({ message: read, passwords: [passphrase.exposeText()], format: 'binary' }))
    .catch(() => undefined);
  return decrypted && asBytes(decrypted.data);
}

function asBytes(data: unknown): Uint8Array {
  if (data instanceof Uint8Array) return data;
  throw new QuorateError('bug', 'OpenPGP.js returned a stream instead of bytes');
}
