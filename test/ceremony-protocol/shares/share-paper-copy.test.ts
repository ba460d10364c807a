import { execFileSync } from 'node:child_process';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { renderSharePaperCopy } from '../../../src/ceremony-protocol/shares/share-paper-copy.ts';
import { parseShare, encodeShareAsHex } from '../../../src/ceremony-protocol/shares/share.ts';
import { Secret } from '../../../src/core/secret.ts';
import { sampleText } from '../roster/samples.ts';

const SHARE = sampleText(1);
/** The holder's name has 44 letters, so it is valid base64 for 33 bytes. */
const FACTS = { cluster: 'prod-eu/team/a', generation: 2, holder: `Alice ${'e'.repeat(39)}` };

const render = (hex: string): string => renderSharePaperCopy(new Secret(Buffer.from(hex, 'hex')), FACTS).exposeText();
const readLines = (hex: string): string[] => [...render(hex).matchAll(/^ +\d: (.*)$/gm)].map(([, line = '']) => line);
const parse = (text: string, single = false): string =>
  encodeShareAsHex(parseShare(Secret.fromText(text), { single })).exposeText();

it.each([
  ['the whole sheet', render(SHARE)],
  ['a sheet with Windows line ends', render(SHARE).replaceAll('\n', '\r\n')],
  ['all lines in one', readLines(SHARE).join(' ')],
  ['upper case without spaces', readLines(SHARE).join('').replaceAll(' ', '').toUpperCase()],
  [
    'the digits alone',
    readLines(SHARE)
      .join('')
      .replaceAll(/\(.{4}\)/g, ''),
  ],
  ['a mail with parentheses around a plain share', `Your key (2027): ${SHARE}`],
])('reads %s', (_name, text) => {
  expect(parse(text)).toBe(SHARE);
});

it('reads the only share of a cluster, and only as that', () => {
  const single = SHARE.slice(0, 64);
  expect(parse(render(single), true)).toBe(single);
  expect(() => parse(render(single))).toThrow('32 bytes');
});

it('names the line of any mistyped character', () => {
  const typo = fc.tuple(fc.nat(3), fc.nat(), fc.constantFrom('0', '7', 'c', 'O', 'l', ''));
  fc.assert(
    fc.property(typo, ([line, position, character]) => {
      const lines = readLines(SHARE).map((one) => one.replaceAll(' ', ''));
      const right = lines[line] ?? '';
      const at = position % right.length;
      fc.pre(right[at] !== character);
      lines[line] = `${right.slice(0, at)}${character}${right.slice(at + 1)}`;
      expect(() => parse(lines.join('\n'))).toThrow(`line ${line + 1} of the paper copy`);
    }),
    { numRuns: 500 },
  );
});

it('names a line that is missing, misplaced or from another sheet', () => {
  const [a, b, c, d] = readLines(SHARE);
  expect(() => parse([a, b, c].join(' '))).toThrow('line 4 of the paper copy is missing');
  expect(() => parse([a, c, b, d].join(' '))).toThrow('line 2');
  expect(() => parse([a, b, readLines(sampleText(2))[2], d].join(' '))).toThrow('line 3');
});

it('has checksums that sha256sum reproduces', () => {
  const digest = execFileSync('sha256sum', { input: SHARE.slice(0, 32), encoding: 'utf8' });
  expect(readLines(SHARE)[1]).toContain(`(${digest.slice(0, 4)})`);
});
