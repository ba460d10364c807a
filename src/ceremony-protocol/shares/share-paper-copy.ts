import { createHash } from 'node:crypto';
import { concatBytes } from '../../core/bytes.ts';
import { QuorateError } from '../../core/errors.ts';
import { decodeHex, encodeSecretHex, parseHexDigit } from '../../core/hex.ts';
import { Secret } from '../../core/secret.ts';
import { stripWhitespaceBytes } from './extract-shares.ts';

/*
 * A paper copy is the share in hexadecimal, on four lines such as `2: 0123 4567 89ab cdef (a1b2)`. The checksum in
 * parentheses is the start of the SHA-256 of all digits up to there. The first one that fails therefore names the
 * mistyped line, and lines in the wrong order or from another sheet fail too.
 */

export const PAPER_COPY_LINE_COUNT = 4;
/** The last line also has the two digits of the x-coordinate. */
const LINE_DIGITS = 16;
const GROUP_DIGITS = 4;
const CHECKSUM_DIGITS = 4;
const [NEWLINE, RETURN, OPEN, CLOSE, COLON] = [0x0a, 0x0d, 0x28, 0x29, 0x3a];

interface PaperLine {
  readonly digits: Uint8Array;
  readonly checksum: Uint8Array;
}

/** Renders the sheet to print. The caller wipes it. */
export function renderSharePaperCopy(
  share: Secret,
  details: { readonly cluster: string; readonly generation: number; readonly holder: string },
): Secret {
  const encode = (...lines: readonly string[]): Uint8Array => new TextEncoder().encode(lines.join('\n'));
  const header = encode(
    'SECRET. Paper copy of a share, also called an unseal or recovery key.',
    '',
    `Cluster     ${details.cluster}`,
    `Generation  ${details.generation}`,
    `Holder      ${details.holder}`,
    '',
  );
  const footer = encode(
    '',
    '',
    'The digits are 0-9 and a-f. Each line ends with a checksum in parentheses.',
    '',
    'To store the share again, run `quorate custodian add-share` and type the lines.',
    'After a lost key or passphrase, run `quorate custodian recover` instead.',
    'At a prompt for a share, type all four lines with their checksums, then Enter.',
    'For `bao operator unseal` or `vault operator unseal`, type the digits alone,',
    'without line numbers, spaces and checksums.',
    '',
    'A checksum is the start of the SHA-256 of all digits from line 1 up to it.',
    '',
  );
  const text = share.expose((bytes) => encodeSecretHex(bytes));
  const parts = [header];
  text.expose((digits) => {
    for (let line = 1; line <= PAPER_COPY_LINE_COUNT; line += 1) {
      const end = line === PAPER_COPY_LINE_COUNT ? digits.length : line * LINE_DIGITS;
      parts.push(encode('', `    ${line}:`));
      for (let offset = (line - 1) * LINE_DIGITS; offset < end; offset += GROUP_DIGITS) {
        parts.push(encode(' '), digits.slice(offset, offset + GROUP_DIGITS));
      }
      parts.push(encode('  ('), computeChecksum([digits.subarray(0, end)]), encode(')'));
    }
  });
  const sheet = concatBytes([...parts, footer]);
  try {
    return new Secret(sheet);
  } finally {
    text.wipe();
    for (const part of [sheet, ...parts]) part.fill(0);
  }
}

/**
 * Reads a share from a paper copy: the whole sheet, or its lines with or without numbers and line breaks.
 * @returns the share's bytes, which the caller wipes; undefined when the text is not from a paper copy.
 * @throws QuorateError `share-invalid` that names the first line that is mistyped or missing.
 */
export function parseSharePaperCopy(text: Uint8Array): Uint8Array | undefined {
  return withLines(text, (lines) => {
    if (!lines.some(isPlausiblePaperLine)) return undefined;
    const validLineCount = countCorrectLines(lines);
    if (validLineCount < lines.length) throw createMistypedLineError(validLineCount + 1);
    const digits = concatBytes(lines.map((line) => line.digits));
    const share = validLineCount === PAPER_COPY_LINE_COUNT ? decodeHex(digits, digits.length >> 1) : undefined;
    digits.fill(0);
    if (share !== undefined) return share;
    throw new QuorateError(
      'share-invalid',
      `line ${validLineCount + 1} of the paper copy is missing, or has no checksum`,
      {
        hint: 'Enter all four lines of the paper copy, each with its checksum in parentheses. At a prompt, press Enter only after the last.',
      },
    );
  });
}

/** Counts the correct lines at the start of a paper copy; undefined when the text is not from one. */
export function countValidPaperCopyLines(text: Uint8Array): number | undefined {
  return withLines(text, (lines) => (lines.some(isPlausiblePaperLine) ? countCorrectLines(lines) : undefined));
}

function createMistypedLineError(number: number): QuorateError {
  return new QuorateError('share-invalid', `line ${number} of the paper copy does not match its checksum`, {
    hint: 'Compare that line with the paper. The digits are 0-9 and a-f, and the checksum is in parentheses.',
  });
}

function countCorrectLines(lines: readonly PaperLine[]): number {
  const firstInvalid = lines.findIndex(({ checksum }, index) => {
    const expected = computeChecksum(lines.slice(0, index + 1).map(({ digits }) => digits));
    return Buffer.compare(expected, checksum) !== 0;
  });
  return firstInvalid < 0 ? lines.length : firstInvalid;
}

function computeChecksum(digits: readonly Uint8Array[]): Uint8Array {
  const hash = createHash('sha256');
  for (const part of digits) hash.update(part);
  return new TextEncoder().encode(hash.digest('hex').slice(0, CHECKSUM_DIGITS));
}

/**
 * Distinguishes a line with a few typing errors from prose with parentheses, which may surround a share in an email.
 */
function isPlausiblePaperLine({ digits, checksum }: PaperLine): boolean {
  const hexDigitCount = digits.reduce((count, character) => count + (parseHexDigit(character) < 0 ? 0 : 1), 0);
  return hexDigitCount >= LINE_DIGITS - 3 && digits.length <= LINE_DIGITS + 5 && checksum.length <= CHECKSUM_DIGITS + 1;
}

function withLines<T>(text: Uint8Array, use: (lines: readonly PaperLine[]) => T): T {
  const lines: PaperLine[] = [];
  let start = 0;
  let openIndex = -1;
  for (const [offset, character] of text.entries()) {
    if (character === OPEN) openIndex = offset;
    if (character === CLOSE && openIndex >= start) {
      lines.push({
        digits: normalise(text.subarray(start, openIndex)),
        checksum: normalise(text.subarray(openIndex + 1, offset)),
      });
    }
    if (character === CLOSE || character === COLON || character === NEWLINE || character === RETURN) start = offset + 1;
  }
  try {
    return use(lines);
  } finally {
    for (const { digits, checksum } of lines) for (const part of [digits, checksum]) part.fill(0);
  }
}

/** Returns a copy in lower case, without whitespace. */
function normalise(text: Uint8Array): Uint8Array {
  const stripped = stripWhitespaceBytes(text);
  for (const [offset, character] of stripped.entries())
    if (parseHexDigit(character) >= 10) stripped[offset] = character | 0x20;
  return stripped;
}
