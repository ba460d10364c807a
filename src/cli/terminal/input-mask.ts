import { createHmac, randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { mayContainSecret } from '../../core/secret-detection.ts';
import { expandPath, type ShellVariables } from './expand-path.ts';
import type { ExpectedPromptInput } from './terminal.ts';

/**
 * Input masking. Users paste shares, tokens and passwords one prompt too early or too late, so every prompt masks its
 * input until the input is known not to be a secret.
 */

/** Returns the length of the prefix of `text` that is known not to be secret. */
type VisibleCharacterCounter = (text: string) => number;

/** Shorter input cannot be distinguished from the start of a share. */
const MIN_PREFIX_LENGTH = 3;

/** Returns the function that measures how much of an answer is safe to show, given the expected input. */
export function createVisibleCharacterCounter(
  expected: ExpectedPromptInput,
  env: ShellVariables = {},
): VisibleCharacterCounter {
  if (expected === 'words') return measurePlainWords;
  if ('path' in expected) return createShellPathMeasure(expected.path, env);
  const matchesExpected =
    'start' in expected
      ? (text: string) => text.startsWith(expected.start) || expected.start.startsWith(text)
      : (text: string) => expected.answers.some((one) => one.startsWith(text.trim().toLowerCase()));
  return (text) => (matchesExpected(text) ? text.length : 0);
}

/** Replaces each character after the safe prefix with an asterisk. The length is kept, for cursor positioning. */
export function maskInput(text: string, measureSafePrefix: VisibleCharacterCounter): string {
  const visibleLength = Math.min(measureSafePrefix(text), text.length);
  return `${text.slice(0, visibleLength)}${'*'.repeat(text.length - visibleLength)}`;
}

/** Measures the prefix of a path that leads to an existing file, read literally or as a shell would. */
function createShellPathMeasure(folder: string, env: ShellVariables): VisibleCharacterCounter {
  const measureLiteral = createLiteralPathMeasure(folder);
  const leadsToFile = (text: string): boolean => {
    const path = expandPath(text, env);
    return path !== '' && measureLiteral(path) === path.length;
  };
  return (text) => {
    const existingPrefix = [text, text.slice(0, text.lastIndexOf('/') + 1)].find(leadsToFile) ?? '';
    return Math.max(measureLiteral(text), existingPrefix.length);
  };
}

/** Measures the prefix of a literal path that leads to an existing file or folder. */
function createLiteralPathMeasure(folder: string): VisibleCharacterCounter {
  const namesByFolder = new Map<string, readonly string[]>();
  const listNames = (directory: string): readonly string[] => {
    let names = namesByFolder.get(directory);
    if (names === undefined) {
      try {
        names = readdirSync(directory);
      } catch {
        names = [];
      }
      namesByFolder.set(directory, names);
    }
    return names;
  };
  return (text) => {
    const end = text.lastIndexOf('/') + 1;
    const last = text.slice(end);
    const names = ['.', '..', ...listNames(resolve(folder, text.slice(0, end)))];
    if (names.includes(last) || (last.length >= MIN_PREFIX_LENGTH && names.some((name) => name.startsWith(last)))) {
      return text.length;
    }
    return names.length > 2 ? end : 0;
  };
}

/** A part of a name or word: lowercase letters after at most one capital, an abbreviation, or a short number. */
const PART = String.raw`(?:\p{Lu}?[\p{Ll}\p{Lo}\p{M}]*|\p{Lu}{1,4}|\d{1,3})`;
const MAX_WORD_PART_LENGTH = 24;

/** Returns the length up to the first word that could be part of a secret. */
function measurePlainWords(text: string): number {
  // Random text has longer parts, or no separators between them. A longer number could be a PIN.
  const plainWord = new RegExp(String.raw`^\p{P}*${PART}(?:[-./_:'\u2019]${PART})*\p{P}*$`, 'u');
  const date = /^\d{1,4}(?:[-:./]\d{0,4})+[\p{P}TZ]*$/u;
  for (const { 0: word, index } of text.matchAll(/\S+/g)) {
    const isShort = word.split(/[-./_:'’]/).every((part) => part.length <= MAX_WORD_PART_LENGTH);
    if (!(isShort && plainWord.test(word)) && !date.test(word)) return index;
  }
  return text.length;
}

const MIN_PASSWORD_LENGTH = 8;

/** Reports whether `text` is one word of randomly mixed letters and digits, as password managers generate. */
export function looksLikePassword(text: string): boolean {
  if (text.length < MIN_PASSWORD_LENGTH || /[\s/]/.test(text)) return false;
  if (![/\p{Lu}/u, /\p{Ll}/u, /\d/].every((one) => one.test(text))) return false;
  const embeddedWords = /\p{Lu}?\p{Ll}{3,}/gu;
  return text.replaceAll(embeddedWords, '').length * 2 >= text.length;
}

/** Recognises answers given at hidden prompts without storing them. */
interface HiddenAnswerHistory {
  add(text: string): void;
  has(text: string): boolean;
}

export function createSecretRecogniser(): HiddenAnswerHistory {
  const key = randomBytes(32);
  const digests = new Set<string>();
  const digest = (text: string): string => createHmac('sha256', key).update(text.trim()).digest('base64');
  return {
    add: (text) => {
      if (text.trim().length >= MIN_PREFIX_LENGTH) digests.add(digest(text));
    },
    has: (text) => [text, ...text.split(/\s+/)].some((one) => digests.has(digest(one))),
  };
}

/** Returns the reason to reject a free-text answer that may be a misplaced secret. */
export function checkPromptAnswerForSecret(text: string, hidden: HiddenAnswerHistory): string | undefined {
  if (hidden.has(text))
    return 'Not accepted: that is a secret you entered at an earlier hidden prompt. Answer this question instead.';
  if (mayContainSecret(text)) return 'Not accepted: that looks like a share or a token. Rephrase your answer.';
  return undefined;
}
