import { describeCharacter, UNICODE_SPACES } from '../../core/text-encoding.ts';

/*
 * People's names, in letters and marks of every script. One person may be typed in several ways: `é` as one character or
 * as two, a blank or an apostrophe as a word processor has it. All are one spelling here, save in names without marks,
 * which stay byte for byte as older rosters and records have them.
 */

/** A mark (a vowel sign, an accent) belongs to the letter before it. */
const NAME = /^[\p{L}\p{N}]\p{M}*(?:[\p{L}\p{N}]\p{M}*|[ .'@_-])*$/u;
/** Marks, and the letters of Korean syllables that some systems take apart. */
const COMPOSABLE = /[\p{M}\u1100-\u11ff]/u;
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/u;
const SHAPE = "a name of letters, digits, spaces and . ' @ _ -";

/** The one spelling of a name. */
export function normalisePersonName(name: string): string {
  const typed = name.replaceAll(UNICODE_SPACES, ' ').replaceAll('\u2019', "'");
  return COMPOSABLE.test(typed) ? typed.normalize('NFC') : typed;
}

export const isValidPersonName = (name: string): boolean => NAME.test(name) && !INVISIBLE.test(name);

/** What a name consists of; where something invisible is in it, what that is. */
export function describeInvalidName(name: string): string {
  const [invisible] = INVISIBLE.exec(name) ?? [];
  if (invisible === undefined) return SHAPE;
  return `the name contains the invisible character ${describeCharacter(invisible)}; retype it`;
}

/**
 * Whether marks are left that no letter has within itself: without its vowel signs a Hindi or Thai name would be another
 * one, so they stay in names of files.
 */
export const hasCombiningMarks = (name: string): boolean =>
  /\p{M}/u.test(name) && /\p{M}/u.test(normalisePersonName(name));
