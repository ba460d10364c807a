import { decodeHex } from '../../core/hex.ts';

/*
 * Extracts shares from common formats: bare, the text or JSON output of `operator init`, an email, a password manager
 * entry or a Kubernetes secret. All processing uses byte arrays, which can be wiped, unlike strings.
 */

/** A Kubernetes secret adds a layer of base64, and the stored value may already have had one. */
const MAX_BASE64_LAYERS = 2;
const MAX_INPUT_BYTES = 64 << 10;

/**
 * Returns the distinct shares of `size` bytes in `text`, in order. The caller wipes them. A share must stand alone,
 * follow a label, or be in quotes or brackets: a substring of a longer token never matches.
 */
export function extractSharesFromText(
  text: Uint8Array,
  size: number,
  layers = MAX_BASE64_LAYERS,
): readonly Uint8Array[] {
  if (text.length > MAX_INPUT_BYTES) return [];
  const fromWholeText = decodeShares(text, size, layers);
  if (fromWholeText.length > 0 || !isLabelled(text)) return fromWholeText;
  const found: Uint8Array[] = [];
  const add = (shares: readonly Uint8Array[]): void => {
    for (const share of shares) {
      if (found.some((one) => Buffer.from(one.buffer).equals(share))) share.fill(0);
      else found.push(share);
    }
  };
  let start = 0;
  for (let offset = 0; offset <= text.length; offset += 1) {
    const width = offset === text.length ? 1 : separatorLengthAt(text, offset);
    if (width === 0) continue;
    add(decodeShares(text.subarray(start, offset), size, layers));
    start = offset + width;
    offset += width - 1;
  }
  // Try a share that an email client wrapped across lines.
  if (found.length === 0) add(decodeShares(text.subarray(text.lastIndexOf(COLON) + 1), size, layers));
  return found;
}

/** Returns a copy of `text` without the whitespace and invisible characters that pasting adds. The caller wipes it. */
export function stripWhitespaceBytes(text: Uint8Array): Uint8Array {
  const characters = new Uint8Array(text.length);
  let count = 0;
  for (let offset = 0; offset < text.length; offset += 1) {
    const width = whitespaceLengthAt(text, offset);
    if (width === 0) {
      characters[count] = text[offset] ?? 0;
      count += 1;
    } else {
      offset += width - 1;
    }
  }
  const stripped = characters.slice(0, count);
  characters.fill(0);
  return stripped;
}

/** Decodes all of `text` as one share, or as base64 of another text that contains shares. */
function decodeShares(text: Uint8Array, size: number, layers: number): readonly Uint8Array[] {
  const characters = stripWhitespaceBytes(text);
  const bytes = decodeHex(characters, size) ?? decodeBase64(characters);
  try {
    if (bytes?.length === size) return [Uint8Array.from(bytes)];
    // Recurse only into text, not into binary data such as an encrypted message.
    const isText = bytes !== undefined && bytes.length > size && bytes.every((one) => one < 0x7f && one > 0x08);
    return isText && layers > 0 ? extractSharesFromText(bytes, size, layers - 1) : [];
  } finally {
    characters.fill(0);
    bytes?.fill(0);
  }
}

const COLON = 0x3a;
const SEPARATORS = new Set(Array.from('\n\r:,;>|"\'`[]{}', (character) => character.charCodeAt(0)));

/**
 * Reports whether `text` has a label, quote or bracket, and so may be split into parts. ASCII armour is never split,
 * because its lines can be as long as a share.
 */
function isLabelled(text: Uint8Array): boolean {
  const view = Buffer.from(text.buffer, text.byteOffset, text.length);
  return (
    !view.includes('-----BEGIN') &&
    (['"', ':', '[', "'", '`', '>', '='].some((one) => view.includes(one)) || view.includes('\u201c'))
  );
}

/** Returns the length in bytes of the separator at `offset`, or 0 if there is none. */
function separatorLengthAt(text: Uint8Array, offset: number): number {
  const [first = 0, second, third = 0] = text.subarray(offset, offset + 3);
  if (SEPARATORS.has(first)) return 1;
  // `=` separates NAME=VALUE, but is padding at the end of base64.
  if (first === 0x3d)
    return second === undefined || second === 0x3d || whitespaceLengthAt(text, offset + 1) > 0 || SEPARATORS.has(second)
      ? 0
      : 1;
  // Typographic quotes, U+2018 to U+201F.
  return first === 0xe2 && second === 0x80 && third >= 0x98 && third <= 0x9f ? 3 : 0;
}

/** Returns the length in bytes of the UTF-8 whitespace or invisible character at `offset`, or 0 for any other character. */
function whitespaceLengthAt(text: Uint8Array, offset: number): number {
  const [first = 0, second = 0, third = 0] = text.subarray(offset, offset + 3);
  if (first === 0x20 || (first >= 0x09 && first <= 0x0d)) return 1;
  // A no-break space, a soft hyphen.
  if (first === 0xc2 && (second === 0xa0 || second === 0xad)) return 2;
  if (first === 0xef && second === 0xbb && third === 0xbf) return 3;
  // Typographic spaces (U+2000 to U+200F, U+2028 to U+202F), a word joiner, an ideographic space.
  const isTypographic = first === 0xe2 && second === 0x80 && (third < 0x90 || (third >= 0xa8 && third <= 0xaf));
  return isTypographic ||
    (first === 0xe2 && second === 0x81 && third === 0xa0) ||
    (first === 0xe3 && second === 0x80 && third === 0x80)
    ? 3
    : 0;
}

/** Decodes standard or URL-safe base64, with or without padding. */
function decodeBase64(text: Uint8Array): Uint8Array | undefined {
  let length = text.length;
  while (length > 0 && text.length - length < 2 && text[length - 1] === 0x3d) length -= 1;
  const padding = text.length - length;
  if (length % 4 === 1 || (padding > 0 && text.length % 4 !== 0)) return undefined;
  const bytes = new Uint8Array(Math.floor((length * 3) / 4));
  let bits = 0;
  let accumulator = 0;
  let count = 0;
  for (let index = 0; index < length; index += 1) {
    const value = decodeBase64Digit(text[index]);
    if (value < 0) {
      bytes.fill(0);
      return undefined;
    }
    accumulator = ((accumulator << 6) | value) & 0xffff;
    bits += 6;
    if (bits < 8) continue;
    bits -= 8;
    bytes[count] = (accumulator >> bits) & 255;
    count += 1;
  }
  // The unused bits must be zero, or two different texts would decode to the same share.
  if ((accumulator & ((1 << bits) - 1)) === 0) return bytes;
  bytes.fill(0);
  return undefined;
}

/** Returns the value of a standard or URL-safe base64 digit, or -1 for any other character. */
export function decodeBase64Digit(character = 0): number {
  if (character >= 0x41 && character <= 0x5a) return character - 0x41;
  if (character >= 0x61 && character <= 0x7a) return character - 0x47;
  if (character >= 0x30 && character <= 0x39) return character + 4;
  if (character === 0x2b || character === 0x2d) return 62;
  return character === 0x2f || character === 0x5f ? 63 : -1;
}
