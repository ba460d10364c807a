import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import {
  decodeStrictUtf8,
  decodeText,
  toUtf8,
  trimTrailingNewlines,
  trimWhitespaceBytes,
} from '../../src/core/text-encoding.ts';

const bigEndian = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16();
const saved: Readonly<Record<string, (text: string) => Uint8Array>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16LE with a mark': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16BE with a mark': (text) => bigEndian(`\ufeff${text}`),
  'UTF-16LE': (text) => Buffer.from(text, 'utf16le'),
  'UTF-16BE': (text) => bigEndian(text),
};

function refusal(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    if (error instanceof QuorateError) return `${error.code}: ${error.message}`;
    throw error;
  }
  return 'taken';
}

describe('text', () => {
  it.each(Object.entries(saved))('is the same when it was saved as %s', (_, save) => {
    // Without a mark it is known by its first character, which has to be an ASCII one, as in all files that people write.
    const text = fc.string({ unit: 'binary' }).filter((one) => !/\p{Cs}/u.test(one) && !one.includes('\0'));
    fc.assert(fc.property(text, (rest) => decodeText(save(`a${rest}`), 'x') === `a${rest}`));
  });

  it('is a copy that can be wiped alone', () => {
    const bytes = Buffer.from('secret');
    toUtf8(bytes, 'x').fill(0);
    expect(bytes.toString()).toBe('secret');
  });

  it('of an older code page is refused with its line, and not repeated', () => {
    const bytes = Buffer.from('a: 1\nname: J\u00f6rg\n', 'latin1');
    expect(refusal(() => decodeText(bytes, 'x.yaml'))).toBe(
      'file-invalid: x.yaml is not UTF-8 text: line 2 has invalid bytes',
    );
  });

  it('that only begins as UTF-16 is refused', () => {
    for (const bytes of [Buffer.from('\ufeffab\ud800', 'utf16le'), Buffer.from('\ufeffab', 'utf16le').subarray(0, 5)])
      expect(refusal(() => toUtf8(bytes, 'x'))).toMatch(/^file-invalid: x is not valid UTF-16LE/);
  });

  it('for a server is what the server would read', () => {
    expect(decodeStrictUtf8(Buffer.from('\ufeffa'), 'x')).toBe('\ufeffa');
    expect(refusal(() => decodeStrictUtf8(Buffer.from('\ufeffa', 'utf16le'), 'x'))).toMatch(
      /UTF-16LE, which the server cannot read/,
    );
  });

  it('as a word has no blanks around it', () => {
    for (const text of ['a b', ' a b', '\r\n\ta b \n'])
      expect(Buffer.from(trimWhitespaceBytes(Buffer.from(text))).toString()).toBe('a b');
    expect(trimWhitespaceBytes(Buffer.from(' \n')).length).toBe(0);
  });

  it('ends before the line ends behind it, and not before a blank', () => {
    for (const end of ['', '\n', '\r\n', '\r', '\n\n', '\r\n\r\n', '\n  \n', '\n\t'])
      expect(Buffer.from(trimTrailingNewlines(Buffer.from(`a b ${end}`))).toString()).toBe('a b ');
  });
});
