import { QuorateError } from '../errors.ts';
import { decodeTextLeniently } from '../text-encoding.ts';
import { findArmouredBlocks, decodeBase64OrHex, isBinaryPgp } from './armour.ts';

/** No message to a public key is shorter; a share is. */
const MIN_MESSAGE_BYTES = 60;
/** A run of base64 or hexadecimal that can be a message: what `operator init` prints behind `Unseal Key 1:`. */
const ENCODED_MESSAGE_PATTERN = /[A-Za-z0-9+/_-]{80,}={0,2}/g;

/**
 * The binary form of an encrypted OpenPGP message that came as binary, as armoured text, or as base64 or hexadecimal text
 * (`keys_base64` and `keys` in a server's reply), alone or as the only one in a mail, a line or JSON. Only the form is
 * looked at.
 * @throws QuorateError `share-undecryptable` when it is none of these.
 */
export function decodePgpMessage(input: Uint8Array): Uint8Array {
  if (isBinaryPgp(input)) return encrypted(Uint8Array.from(input));
  const text = decodeTextLeniently(input);
  const blocks = findArmouredBlocks(text);
  const messages = blocks.filter(({ kind }) => kind === 'MESSAGE');
  const [message] = messages;
  if (messages.length > 1) throw new MultipleMessagesError(messages.length);
  if (message !== undefined) return encrypted(decodeBase64OrHex(message.body) ?? refuseDamaged());
  if (text.includes(BEGIN)) throw refuse('the OpenPGP message is truncated: its END line is missing');
  if (text.includes('-----BEGIN')) throw refuse('the input is an armoured block, but not an encrypted OpenPGP message');
  const bytes = decodeBase64OrHex(text);
  // A secret of Kubernetes is in base64 once more.
  if (bytes !== undefined) return isBinaryPgp(bytes) || !isText(bytes) ? encrypted(bytes) : decodePgpMessage(bytes);
  return onlyRun(text);
}

const BEGIN = '-----BEGIN PGP MESSAGE-----';

/**
 * Whether this is meant as an encrypted message, in one of the forms that `decodePgpMessage` takes, and not as a share in
 * text, which is shorter than any message. A binary or armoured one can still be damaged.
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

/** The one message behind a label or in JSON, where it may stand in two encodings. */
function onlyRun(text: string): Uint8Array {
  const found = new Map<string, Uint8Array>();
  for (const [run] of text.matchAll(ENCODED_MESSAGE_PATTERN)) {
    const bytes = decodeBase64OrHex(run);
    if (bytes !== undefined && isMessage(bytes)) found.set(Buffer.from(bytes).toString('hex'), bytes);
  }
  const [only, ...others] = found.values();
  if (only === undefined) throw refuse('the input is not an OpenPGP message');
  if (others.length > 0) throw new MultipleMessagesError(found.size);
  return only;
}

const isText = (bytes: Uint8Array): boolean => bytes.every((byte) => byte < 0x7f);

/** A message to a public key starts with a session key packet (tag 1), or a marker (tag 10) before it. */
function isMessage(bytes: Uint8Array): boolean {
  return (bytes[0] ?? 0) >= 0x80 && [1, 10].includes(readPacketTag(bytes)) && bytes.length >= MIN_MESSAGE_BYTES;
}

function readPacketTag([first = 0]: Uint8Array): number {
  return (first & 0xc0) === 0xc0 ? first & 0x3f : (first & 0x3c) >> 2;
}

function encrypted(bytes: Uint8Array): Uint8Array {
  if (isMessage(bytes)) return bytes;
  const isKey = (bytes[0] ?? 0) >= 0x80 && [5, 6, 7, 14].includes(readPacketTag(bytes));
  throw refuse(
    isKey ? 'the input is an OpenPGP key, not an encrypted message' : 'the input is not an encrypted OpenPGP message',
  );
}

function refuseDamaged(): never {
  throw refuse('the OpenPGP message is damaged');
}

class MultipleMessagesError extends QuorateError {
  constructor(count: number) {
    super('share-undecryptable', `the input contains several OpenPGP messages (${count})`, {
      hint: 'Save the message that was encrypted to you in a separate file, and use that file.',
    });
  }
}

function refuse(message: string): QuorateError {
  return new QuorateError('share-undecryptable', message, {
    hint: 'Use the encrypted file that the ceremony wrote for you: binary, armoured, base64 or hexadecimal.',
  });
}
