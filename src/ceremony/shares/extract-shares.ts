import { decodeHex } from '../../core/hex.ts';

/*
 * Finds shares in what people have them in: bare, in the text or the JSON that `operator init` prints, in a mail or the
 * entry of a password manager, in a Kubernetes secret. All in bytes, which are wiped, as text could not be.
 */

/** A secret of Kubernetes is in base64 once more, and what was put into it may have been as well. */
const MAX_BASE64_LAYERS = 2;
const MAX_INPUT_BYTES = 64 << 10;

/**
 * Every share of `size` bytes in `text`, each once, in their order. The caller wipes them.
 * Only what stands alone counts, or behind a label, in quotes or in brackets: no stretch of a longer text is ever one.
 */
export function extractSharesFromText(
  text: Uint8Array,
  size: number,
  layers = MAX_BASE64_LAYERS,
): readonly Uint8Array[] {
  if (text.length > MAX_INPUT_BYTES) return [];
  const whole = decodeShares(text, size, layers);
  if (whole.length > 0 || !isLabelled(text)) return whole;
  const found: Uint8Array[] = [];
  const add = (shares: readonly Uint8Array[]): void => {
    for (const share of shares) {
      if (found.some((one) => Buffer.from(one.buffer).equals(share))) share.fill(0);
      else found.push(share);
    }
  };
  let start = 0;
  for (let at = 0; at <= text.length; at += 1) {
    const width = at === text.length ? 1 : separatorAt(text, at);
    if (width === 0) continue;
    add(decodeShares(text.subarray(start, at), size, layers));
    start = at + width;
    at += width - 1;
  }
  // One that a mail has broken into lines.
  if (found.length === 0) add(decodeShares(text.subarray(text.lastIndexOf(COLON) + 1), size, layers));
  return found;
}

/** The text without the blanks that come with a paste, visible or not; a copy, which the caller wipes. */
export function stripWhitespaceBytes(text: Uint8Array): Uint8Array {
  const characters = new Uint8Array(text.length);
  let count = 0;
  for (let at = 0; at < text.length; at += 1) {
    const width = blankAt(text, at);
    if (width === 0) {
      characters[count] = text[at] ?? 0;
      count += 1;
    } else {
      at += width - 1;
    }
  }
  const dense = characters.slice(0, count);
  characters.fill(0);
  return dense;
}

/** What `text` is as a whole: a share, or in base64 another text with shares in it. */
function decodeShares(text: Uint8Array, size: number, layers: number): readonly Uint8Array[] {
  const characters = stripWhitespaceBytes(text);
  const bytes = decodeHex(characters, size) ?? decodeBase64(characters);
  try {
    if (bytes?.length === size) return [Uint8Array.from(bytes)];
    // Text alone: the bytes of an encrypted message are none.
    const isText = bytes !== undefined && bytes.length > size && bytes.every((one) => one < 0x7f && one > 0x08);
    return isText && layers > 0 ? extractSharesFromText(bytes, size, layers - 1) : [];
  } finally {
    characters.fill(0);
    bytes?.fill(0);
  }
}

const COLON = 0x3a;
const SEPARATORS = new Set(Array.from('\n\r:,;>|"\'`[]{}', (character) => character.charCodeAt(0)));

/** Armour has lines as long as a share. What has no label, quote or bracket is one text, however it is broken. */
function isLabelled(text: Uint8Array): boolean {
  const view = Buffer.from(text.buffer, text.byteOffset, text.length);
  return (
    !view.includes('-----BEGIN') &&
    (['"', ':', '[', "'", '`', '>', '='].some((one) => view.includes(one)) || view.includes('\u201c'))
  );
}

/** The length of what ends a part here; 0 where it goes on. */
function separatorAt(text: Uint8Array, at: number): number {
  const [first = 0, second, third = 0] = text.subarray(at, at + 3);
  if (SEPARATORS.has(first)) return 1;
  // NAME=VALUE; at the end of base64 it is a part of that.
  if (first === 0x3d)
    return second === undefined || second === 0x3d || blankAt(text, at + 1) > 0 || SEPARATORS.has(second) ? 0 : 1;
  // Typographic quotes, U+2018 to U+201F.
  return first === 0xe2 && second === 0x80 && third >= 0x98 && third <= 0x9f ? 3 : 0;
}

/** The length of a blank in UTF-8, or of what is invisible; 0 for anything else. */
function blankAt(text: Uint8Array, at: number): number {
  const [first = 0, second = 0, third = 0] = text.subarray(at, at + 3);
  if (first === 0x20 || (first >= 0x09 && first <= 0x0d)) return 1;
  // A no-break space, a soft hyphen.
  if (first === 0xc2 && (second === 0xa0 || second === 0xad)) return 2;
  if (first === 0xef && second === 0xbb && third === 0xbf) return 3;
  // Typographic blanks (U+2000 to U+200F, U+2028 to U+202F), a word joiner, an ideographic space.
  const isTypographic = first === 0xe2 && second === 0x80 && (third < 0x90 || (third >= 0xa8 && third <= 0xaf));
  return isTypographic ||
    (first === 0xe2 && second === 0x81 && third === 0xa0) ||
    (first === 0xe3 && second === 0x80 && third === 0x80)
    ? 3
    : 0;
}

/** Standard or for URLs, padded or not. */
function decodeBase64(text: Uint8Array): Uint8Array | undefined {
  let length = text.length;
  while (length > 0 && text.length - length < 2 && text[length - 1] === 0x3d) length -= 1;
  const padding = text.length - length;
  if (length % 4 === 1 || (padding > 0 && text.length % 4 !== 0)) return undefined;
  const bytes = new Uint8Array(Math.floor((length * 3) / 4));
  let bits = 0;
  let held = 0;
  let count = 0;
  for (let index = 0; index < length; index += 1) {
    const value = decodeBase64Digit(text[index]);
    if (value < 0) {
      bytes.fill(0);
      return undefined;
    }
    held = ((held << 6) | value) & 0xffff;
    bits += 6;
    if (bits < 8) continue;
    bits -= 8;
    bytes[count] = (held >> bits) & 255;
    count += 1;
  }
  // The bits that stand for nothing must be zero, else two texts would mean the same share.
  if ((held & ((1 << bits) - 1)) === 0) return bytes;
  bytes.fill(0);
  return undefined;
}

/** Of a digit of base64, standard or for URLs; -1 for anything else. */
export function decodeBase64Digit(character = 0): number {
  if (character >= 0x41 && character <= 0x5a) return character - 0x41;
  if (character >= 0x61 && character <= 0x7a) return character - 0x47;
  if (character >= 0x30 && character <= 0x39) return character + 4;
  if (character === 0x2b || character === 0x2d) return 62;
  return character === 0x2f || character === 0x5f ? 63 : -1;
}
