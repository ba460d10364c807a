import { describeCharacter, UNICODE_SPACES } from '../core/text-encoding.ts';

/*
 * Validates and normalises people's names, in any writing system. One name can be typed in several ways: `é` as one
 * character or two, or with a word processor's spaces and apostrophes. All are normalised to one spelling. NFC is
 * skipped for names without combining marks, so that they keep the bytes that older rosters and records have.
 */

/** Matches a valid name. A combining mark (a vowel sign, an accent) must follow a letter or digit. */
const PERSON_NAME_PATTERN = /^[\p{L}\p{N}]\p{M}*(?:[\p{L}\p{N}]\p{M}*|[ .'@_-])*$/u;
/** Matches combining marks, and the Hangul jamo into which some systems decompose Korean syllables. */
const COMPOSABLE_PATTERN = /[\p{M}\u1100-\u11ff]/u;
const INVISIBLE_PATTERN = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/u;
const VALID_NAME_DESCRIPTION = "a name of letters, digits, spaces and . ' @ _ -";

/** Returns the canonical spelling of a name. */
export function normalisePersonName(name: string): string {
  const cleaned = name.replaceAll(UNICODE_SPACES, ' ').replaceAll('\u2019', "'");
  return COMPOSABLE_PATTERN.test(cleaned) ? cleaned.normalize('NFC') : cleaned;
}

export const isValidPersonName = (name: string): boolean =>
  PERSON_NAME_PATTERN.test(name) && !INVISIBLE_PATTERN.test(name);

/** Describes the allowed characters, or names the invisible character if there is one. */
export function describeInvalidName(name: string): string {
  const [invisible] = INVISIBLE_PATTERN.exec(name) ?? [];
  if (invisible === undefined) return VALID_NAME_DESCRIPTION;
  return `the name contains the invisible character ${describeCharacter(invisible)}; retype it`;
}

/**
 * Reports whether combining marks remain after normalisation. Such marks are kept in file names, because a Hindi or
 * Thai name without its vowel signs is a different name.
 */
export const hasCombiningMarks = (name: string): boolean =>
  /\p{M}/u.test(name) && /\p{M}/u.test(normalisePersonName(name));
