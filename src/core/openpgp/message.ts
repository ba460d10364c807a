import { QuorateError } from '../errors.ts';
import { decodeTextLeniently } from '../text-encoding.ts';
import { findArmouredBlocks, decodeBase64OrHex, isBinaryPgp } from './armour.ts';

/** Every public-key message is at least this long; a plaintext share is shorter. */
const MIN_MESSAGE_BYTES = 60;
/** A run of base64 or hexadecimal that may be a message, as `operator init` prints after `Unseal Key 1:`. */
const ENCODED_MESSAGE_PATTERN = /[A-Za-z0-9+/_-]{80,}={0,2}/g;

/**
 * Returns the binary form of an encrypted OpenPGP message. Accepts binary, armour, base64 or hexadecimal (`keys_base64`
 * and `keys` in a server's response), alone or as the only message in a mail, line or JSON. Checks only the format.
 * @throws QuorateError `share-undecryptable` for any other input.
 */
export function decodePgpMessage(input: Uint8Array): Uint8Array {
  if (isBinaryPgp(input)) return requireEncryptedMessage(Uint8Array.from(input));
  const text = decodeTextLeniently(input);
  const blocks = findArmouredBlocks(text);
  const messages = blocks.filter(({ kind }) => kind === 'MESSAGE');
  const [message] = messages;
  if (messages.length > 1) throw new MultipleMessagesError(messages.length);
  if (message !== undefined) return requireEncryptedMessage(decodeBase64OrHex(message.body) ?? throwDamagedMessage());
  if (text.includes(BEGIN)) throw createUndecryptableError('the OpenPGP message is truncated: its END line is missing');
  if (text.includes('-----BEGIN'))
    throw createUndecryptableError('the input is an armoured block, but not an encrypted OpenPGP message');
  const bytes = decodeBase64OrHex(text);
  // A Kubernetes Secret adds another layer of base64.
  if (bytes !== undefined)
    return isBinaryPgp(bytes) || !isText(bytes) ? requireEncryptedMessage(bytes) : decodePgpMessage(bytes);
  return extractEmbeddedMessage(text);
}

const BEGIN = '-----BEGIN PGP MESSAGE-----';

/**
 * Reports whether the input looks like an encrypted message for `decodePgpMessage` rather than a plaintext share, which
 * is shorter than any message. A binary or armoured message may still be corrupt.
 */
export function isPgpMessage(input: Uint8Array): boolean {
  if (isBinaryPgp(input) || decodeTextLeniently(input).includes(BEGIN)) return true;
  try {
    decodePgpMessage(input);
    return true;
  } catch (error) {
    return error instanceof MultipleMessagesError;
  }
}

/** Extracts the only message from labelled text or JSON, where it may appear in two encodings. */
function extractEmbeddedMessage(text: string): Uint8Array {
  const messages = new Map<string, Uint8Array>();
  for (const [run] of text.matchAll(ENCODED_MESSAGE_PATTERN)) {
    const bytes = decodeBase64OrHex(run);
    if (bytes !== undefined && isMessage(bytes)) messages.set(Buffer.from(bytes).toString('hex'), bytes);
  }
  const [only, ...others] = messages.values();
  if (only === undefined) throw createUndecryptableError('the input is not an OpenPGP message');
  if (others.length > 0) throw new MultipleMessagesError(messages.size);
  return only;
}

const isText = (bytes: Uint8Array): boolean => bytes.every((byte) => byte < 0x7f);

/** A public-key message starts with a session key packet (tag 1), optionally preceded by a marker (tag 10). */
function isMessage(bytes: Uint8Array): boolean {
  return (bytes[0] ?? 0) >= 0x80 && [1, 10].includes(readPacketTag(bytes)) && bytes.length >= MIN_MESSAGE_BYTES;
}

function readPacketTag([first = 0]: Uint8Array): number {
  return (first & 0xc0) === 0xc0 ? first & 0x3f : (first & 0x3c) >> 2;
}

function requireEncryptedMessage(bytes: Uint8Array): Uint8Array {
  if (isMessage(bytes)) return bytes;
  const isKey = (bytes[0] ?? 0) >= 0x80 && [5, 6, 7, 14].includes(readPacketTag(bytes));
  throw createUndecryptableError(
    isKey ? 'the input is an OpenPGP key, not an encrypted message' : 'the input is not an encrypted OpenPGP message',
  );
}

function throwDamagedMessage(): never {
  throw createUndecryptableError('the OpenPGP message is damaged');
}

class MultipleMessagesError extends QuorateError {
  constructor(count: number) {
    super('share-undecryptable', `the input contains several OpenPGP messages (${count})`, {
      hint: 'Save the message that was encrypted to you in a separate file, and use that file.',
    });
  }
}

function createUndecryptableError(message: string): QuorateError {
  return new QuorateError('share-undecryptable', message, {
    hint: 'Use the encrypted file that the ceremony wrote for you: binary, armoured, base64 or hexadecimal.',
  });
}
