import { isUtf8 } from 'node:buffer';
import { QuorateError } from './errors.ts';

/*
 * The one place in which the text of a file becomes UTF-8, whatever program saved it: with a byte order mark, in UTF-16
 * (Windows PowerShell's `>`, Notepad's "Unicode"), or as it should be. Bytes go in and come out, since it may be a secret.
 */

type Encoding = 'UTF-8' | 'UTF-16LE' | 'UTF-16BE';

/** Blanks that look like the ordinary one, as web pages, PDFs and word processors have them. */
export const UNICODE_SPACES = /[\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]/g;

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;

/**
 * The same text in UTF-8 without a mark: a copy, which the caller wipes if it is secret. Line ends stay as they are.
 * @param name what messages call it.
 * @throws QuorateError `file-invalid` with the line, and nothing of the text, where it is in another encoding.
 */
export function toUtf8(bytes: Uint8Array, name: string): Uint8Array<ArrayBuffer> {
  const [encoding, mark] = detectEncoding(bytes);
  const text = encoding === 'UTF-8' ? Uint8Array.from(bytes.subarray(mark)) : fromUtf16(bytes, mark, encoding);
  if (text !== undefined && isUtf8(text)) return text;
  const line = text === undefined ? undefined : firstBadLine(text);
  text?.fill(0);
  throw notText(name, encoding, line);
}

/** `toUtf8` as a string, for what is not secret. */
export function decodeText(bytes: Uint8Array, name: string): string {
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(toUtf8(bytes, name));
}

/** `toUtf8`, or a copy of the bytes as they are where they are no text: whoever reads them says what they are not. */
export function tryConvertToUtf8(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  try {
    return toUtf8(bytes, '');
  } catch {
    return Uint8Array.from(bytes);
  }
}

/** For armour and PEM, which are ASCII: ordinary blanks and line ends, whatever is around them in an older code page. */
export function decodeTextLeniently(bytes: Uint8Array): string {
  const text = tryConvertToUtf8(bytes);
  return new TextDecoder(isUtf8(text) ? 'utf-8' : 'latin1')
    .decode(text)
    .replaceAll(UNICODE_SPACES, ' ')
    .replaceAll(/\r(?!\n)/g, '\n');
}

/**
 * What a program reads that takes UTF-8 only, with its mark if it has one: nothing is converted that the program would
 * not convert. @throws QuorateError `file-invalid`, also for UTF-16.
 */
export function decodeStrictUtf8(bytes: Uint8Array, name: string): string {
  const [encoding] = detectEncoding(bytes);
  if (encoding !== 'UTF-8') {
    throw new QuorateError('file-invalid', `${name} is encoded as ${encoding}, which the server cannot read`, {
      hint: 'Save it as UTF-8: iconv -f UTF-16 -t UTF-8 FILE > NEW',
    });
  }
  if (!isUtf8(bytes)) throw notText(name, encoding, firstBadLine(bytes));
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
}

const NAMES: Readonly<Record<string, string>> = {
  '\u00a0': 'a no-break space',
  '\u00ad': 'a soft hyphen',
  '\u200b': 'a zero-width space',
  '\u3000': 'an ideographic space',
  '\ufeff': 'a byte order mark',
};

/** `U+00A0 (a no-break space)`: how messages call a character that one cannot see, or takes for another. */
export function describeCharacter(character: string): string {
  const code = (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0');
  const name =
    NAMES[character] ?? (/[^\p{C}\p{Z}\p{M}\p{Default_Ignorable_Code_Point}]/u.test(character) ? character : undefined);
  return name === undefined ? `U+${code}` : `U+${code} (${name})`;
}

/**
 * `U+00A0 (a no-break space): ` where such a blank or a typographic quote is at this place, else nothing. No other character
 * is told: it could be one of a secret.
 */
export function describeLookalikeCharacter(text: string, at: number): string {
  const [character = ''] = text.slice(at, at + 1);
  return /^[^\P{Z} ]$|^[\p{Cf}\p{Pi}\p{Pf}]$/u.test(character) ? `${describeCharacter(character)}: ` : '';
}

/** Without the blanks and line ends around it. A view, not a copy. */
export function trimWhitespaceBytes(text: Uint8Array): Uint8Array {
  const isInk = (byte: number): boolean => byte > 0x20;
  return text.subarray(Math.max(text.findIndex(isInk), 0), text.findLastIndex(isInk) + 1);
}

/** Without the empty lines behind the text, of which editors add one and people another. A view, not a copy. */
export function trimTrailingNewlines(text: Uint8Array): Uint8Array {
  for (let end = text.length; ;) {
    let line = end;
    while (text[line - 1] === 0x20 || text[line - 1] === 0x09) line -= 1;
    if (text[line - 1] !== LINE_FEED && text[line - 1] !== CARRIAGE_RETURN) return text.subarray(0, end);
    end = line - 1;
  }
}

/** The encoding, and how many bytes its mark takes. Without a mark UTF-16 is known by the zeros that no text has. */
function detectEncoding([first, second, third]: Uint8Array): readonly [Encoding, number] {
  if (first === 0xef && second === 0xbb && third === 0xbf) return ['UTF-8', 3];
  if (first === 0xff && second === 0xfe) return ['UTF-16LE', 2];
  if (first === 0xfe && second === 0xff) return ['UTF-16BE', 2];
  if (first !== 0 && second === 0) return ['UTF-16LE', 0];
  return first === 0 && second !== undefined && second !== 0 ? ['UTF-16BE', 0] : ['UTF-8', 0];
}

/** Character by character, as a string of them all could not be wiped. Undefined when it is no UTF-16. */
function fromUtf16(bytes: Uint8Array, mark: number, encoding: Encoding): Uint8Array<ArrayBuffer> | undefined {
  if (bytes.length % 2 !== 0) return undefined;
  const units = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const encoder = new TextEncoder();
  // A unit of two bytes becomes at most three.
  const text = new Uint8Array(((bytes.length - mark) / 2) * 3);
  const unitAt = (at: number): number => (at < bytes.length ? units.getUint16(at, encoding === 'UTF-16LE') : 0);
  try {
    let length = 0;
    for (let at = mark; at < bytes.length; at += 2) {
      const unit = unitAt(at);
      const isPair = unit >= 0xd800 && unit < 0xdc00;
      const character = isPair ? String.fromCharCode(unit, unitAt(at + 2)) : String.fromCharCode(unit);
      if (unit === 0 || /\p{Cs}/u.test(character)) return undefined;
      if (isPair) at += 2;
      length += encoder.encodeInto(character, text.subarray(length)).written;
    }
    return text.slice(0, length);
  } finally {
    text.fill(0);
  }
}

/** From 1. No character of UTF-8 has a line feed's byte in it. */
function firstBadLine(text: Uint8Array): number {
  for (let line = 1, start = 0; ; line += 1) {
    const end = text.indexOf(LINE_FEED, start);
    if (end < 0 || !isUtf8(text.subarray(start, end))) return line;
    start = end + 1;
  }
}

function notText(name: string, encoding: Encoding, line: number | undefined): QuorateError {
  if (encoding !== 'UTF-8' || line === undefined) {
    return new QuorateError('file-invalid', `${name} is not valid ${encoding} text`, {
      hint: 'The file is corrupt or binary. Save it as UTF-8.',
    });
  }
  return new QuorateError('file-invalid', `${name} is not UTF-8 text: line ${line} has invalid bytes`, {
    hint: 'The file is binary, or in a legacy encoding (a code page). Save it as UTF-8.',
  });
}
