import { QuorateError } from '../../core/errors.ts';
import { parseHexDigit } from '../../core/hex.ts';
import { decodeBase64Digit } from './extract-shares.ts';

const SHARE_FORMAT_HINT = 'A share is 66 hexadecimal or 44 base64 characters.';
const SHARE_LENGTH_HINT = `${SHARE_FORMAT_HINT} Whitespace is ignored.`;
const LOOK_ALIKE_HINT = 'Check for look-alike characters: 0 and O, 1 and l, 5 and S, 8 and B.';

/**
 * Builds an error that tells the user what an invalid share looks like instead. It reports types, counts and positions
 * (from 1, ignoring whitespace), and never a character of the input.
 * @param raw the original input.
 * @param text the input without whitespace.
 */
export function diagnoseInvalidShare(
  raw: Uint8Array,
  text: Uint8Array,
  options: { readonly single: boolean },
): QuorateError {
  const [message, hint] = describeInvalidInput(raw, text, options.single);
  return new QuorateError('share-invalid', message, { hint });
}

/**
 * Builds the error for a well-formed share of the wrong size: with an x-coordinate on a single-share cluster, or the
 * reverse.
 */
export function diagnoseShareSize({ single }: { readonly single: boolean }): QuorateError {
  const [message, hint] = single ? describeUnexpectedCoordinate() : describeMissingCoordinate();
  return new QuorateError('share-invalid', message, { hint });
}

function describeInvalidInput(raw: Uint8Array, text: Uint8Array, single: boolean): readonly [string, string] {
  const length = text.length;
  if (length === 0) return ['no share was entered', SHARE_FORMAT_HINT];
  return describeNonShareInput(raw, text) ?? describeMistypedShare(text, length, single);
}

/** Recognises other material that custodians have at hand in a ceremony and may submit by mistake. */
function describeNonShareInput(raw: Uint8Array, text: Uint8Array): readonly [string, string] | undefined {
  const decryptHint = 'Decrypt it first with `quorate custodian decrypt`, or submit it as an encrypted file.';
  if (startsWith(text, '-----BEGINPGPMESSAGE'))
    return ['that is an encrypted OpenPGP message, not a share', decryptHint];
  if (startsWith(text, '-----BEGIN')) return ['that is a key or certificate, not a share', SHARE_FORMAT_HINT];
  if (startsWith(text, 'ssh-') || startsWith(text, 'ecdsa-sha2-') || startsWith(text, 'sk-'))
    return ['that is an SSH key, not a share', SHARE_FORMAT_HINT];
  if (isToken(text))
    return [
      'that looks like a token, not a share',
      'Revoke the token: it is exposed to anyone who could see this screen.',
    ];
  if (startsWith(text, '{') || startsWith(text, '['))
    return ['the JSON contains no share', `${SHARE_FORMAT_HINT} Decrypt encrypted shares first.`];
  if (isQuote(text[0])) return ['the quoted text is not a share', SHARE_FORMAT_HINT];
  if (raw[0] === 0xff || raw[0] === 0xfe || raw.includes(0))
    return ['that is not plain text (UTF-16 or binary)', `${SHARE_FORMAT_HINT} Save the file as UTF-8 text.`];
  if ((text[0] ?? 0) >= 0x80)
    return ['that is binary data, such as an OpenPGP message or a raw share', `${SHARE_FORMAT_HINT} ${decryptHint}`];
  if (text.length > 88 && startsWithAny(text, ['wc', 'wV', 'hQ', 'hF', 'hE']) && text.every(isBase64))
    return ['that is an encrypted OpenPGP message in base64, as the server issues it, not a share', decryptHint];
  if (text.includes(0x3a)) return ['the text after the colon is not a share', SHARE_FORMAT_HINT];
  if (countWords(raw) >= 12) return ['that is a sequence of words, not a share', SHARE_FORMAT_HINT];
  return undefined;
}

/** Describes an input that resembles a share, but has an invalid character or the wrong length. */
function describeMistypedShare(text: Uint8Array, length: number, single: boolean): readonly [string, string] {
  const nonHexPositions = [...text.entries()].filter(([, character]) => !isHex(character)).map(([index]) => index);
  // Mostly hexadecimal digits, so the input was meant as hexadecimal: in base64 only a third of the characters would
  // be.
  if (nonHexPositions.length <= 4 && length > 44) {
    const [first] = nonHexPositions;
    if ((length === 66 || length === 64) && first !== undefined) {
      return [`character ${first + 1} of ${length} is not hexadecimal`, LOOK_ALIKE_HINT];
    }
    return [
      `the input has ${length} hexadecimal characters, but a share has ${single ? '64' : '66'}`,
      SHARE_LENGTH_HINT,
    ];
  }
  if (length === 44) {
    const invalidIndex = text.findIndex(
      (character, index) => !isBase64(character) || (character === 0x3d && index < 43),
    );
    if (invalidIndex >= 0) return [`character ${invalidIndex + 1} of 44 is not base64`, LOOK_ALIKE_HINT];
    if (text[43] === 0x3d)
      return single
        ? ['character 43 of 44 is not valid base64 in that position', LOOK_ALIKE_HINT]
        : describeMissingCoordinate();
  }
  return [
    `the input has ${length} characters, but a share has ${single ? '64' : '66'} in hexadecimal or 44 in base64`,
    SHARE_LENGTH_HINT,
  ];
}

function describeMissingCoordinate(): readonly [string, string] {
  return [
    'the input has 32 bytes, but a share has 33: the last byte (the x-coordinate) is missing',
    'Check whether two hexadecimal characters were lost. It may also be the key of a single-share cluster, or not a share at all.',
  ];
}

function describeUnexpectedCoordinate(): readonly [string, string] {
  return [
    "the input has 33 bytes, but this cluster's single share has 32",
    'Use the current key. This share is from another cluster, or from when this cluster had several shares.',
  ];
}

/** Recognises OpenBao's and Vault's service, batch and recovery tokens, in the old and new formats. */
function isToken(text: Uint8Array): boolean {
  return text.length < 400 && startsWithAny(text, ['hvs.', 'hvb.', 'hvr.', 's.', 'b.', 'r.']);
}

function startsWith(text: Uint8Array, prefix: string): boolean {
  for (let index = 0; index < prefix.length; index += 1) if (text[index] !== prefix.charCodeAt(index)) return false;
  return true;
}

function startsWithAny(text: Uint8Array, prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => startsWith(text, prefix));
}

function isQuote(character = 0): boolean {
  return character === 0x22 || character === 0x27 || character === 0x60;
}

const isHex = (character: number): boolean => parseHexDigit(character) >= 0;

const isBase64 = (character: number): boolean => decodeBase64Digit(character) >= 0 || character === 0x3d;

function countWords(raw: Uint8Array): number {
  let words = 0;
  let length = 0;
  for (const character of raw) {
    const letter = character | 0x20;
    if (letter >= 0x61 && letter <= 0x7a && character !== 0x20) length += 1;
    else {
      if (length >= 3) words += 1;
      length = 0;
    }
  }
  return length >= 3 ? words + 1 : words;
}
