import * as v from 'valibot';
import { describe, expect, it } from 'vitest';
import { isSafeRelativePath } from '../../src/record/folder.ts';
import { toSignatureFileBaseName } from '../../src/record/participants.ts';
import { slugifyPersonName, personNameSchema } from '../../src/ceremony-protocol/scripts/common-fields.ts';

const NAMES = [
  'प्रिया शर्मा',
  'สมชาย ใจดี',
  'மீனா',
  'Nguyễn Thị Hương',
  'José Muñoz',
  'がくと',
  '김민준',
  'مُحَمَّد',
  "Siobhán O'Brien",
];

describe('a name', () => {
  it.each(NAMES)('in any script is the same person however it was typed: %s', (name) => {
    const composed = name.normalize('NFC');
    for (const typed of [composed, name.normalize('NFD'), composed.replace(' ', '\u00a0').replace("'", '\u2019')]) {
      expect(v.parse(personNameSchema, typed)).toBe(composed);
      expect(slugifyPersonName(typed)).toBe(slugifyPersonName(composed));
      expect(toSignatureFileBaseName(typed)).toBe(toSignatureFileBaseName(composed));
    }
    for (const file of [slugifyPersonName(name), toSignatureFileBaseName(name)])
      expect(isSafeRelativePath(`issued/${file}.pgp`)).toBe(true);
  });

  // Released versions have written these into rosters, records and folders.
  it.each([
    ['José Muñoz', 'jose-munoz', 'josé-muñoz'],
    ['İbrahim Şahin', 'ibrahim-sahin', 'i-brahim-şahin'],
    ['がくと', 'かくと', 'がくと'],
    ['Dana O\u2019Example', 'dana-o-example', 'dana-o-example'],
    ['\u212bsa', 'asa', 'åsa'],
  ])('keeps the names of its files: %s', (name, file, signer) => {
    expect(slugifyPersonName(name)).toBe(file);
    expect(toSignatureFileBaseName(name)).toBe(signer);
  });

  it('without marks stays as an older roster has it', () => {
    expect(v.parse(personNameSchema, '\u212bsa')).toBe('\u212bsa');
  });

  it('is not taken for another one that has other vowels', () => {
    expect(new Set(['मीना', 'मोना', 'मन'].map(slugifyPersonName)).size).toBe(3);
    expect(new Set(['मीना', 'मोना', 'मन'].map(toSignatureFileBaseName)).size).toBe(3);
  });

  it.each([
    ['Alice\u200bExample', /U\+200B/],
    ['Alice\u202eExample', /U\+202E/],
    ['Al\u00adice', /U\+00AD/],
    ['Alice\u3164', /U\+3164/],
    ['Ali\u034fce', /U\+034F/],
    ['Alice\tExample', /U\+0009/],
    ['Alice <a@example>', /letters, digits, spaces/],
    ['\u0301Alice', /letters, digits, spaces/],
  ])('that could deceive is refused, with the character: %j', (name, message) => {
    expect(v.safeParse(personNameSchema, name).issues?.[0].message).toMatch(message);
  });
});
