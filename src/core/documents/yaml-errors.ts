import type * as v from 'valibot';
import type { DocumentIssue } from '../errors.ts';
import { describeCharacter, UNICODE_SPACES } from '../text-encoding.ts';

/*
 * What is wrong with a document, in words: the character or the cause, never a value, as a person may have put a secret in
 * the wrong place.
 */

export type SchemaIssue = v.BaseIssue<unknown>;

export function isUnknownKey(issue: SchemaIssue): boolean {
  return issue.type === 'strict_object' && issue.expected === 'never';
}

function isMissingKey(issue: SchemaIssue): boolean {
  const last = issue.path?.at(-1);
  return last?.origin === 'key' && !isUnknownKey(issue) && !Object.hasOwn(last.input as object, last.key as string);
}

const EXPECTED: Readonly<Record<string, string>> = {
  string: 'expected text',
  number: 'expected a number',
  boolean: 'expected true or false',
  object: 'expected a map',
  strict_object: 'expected a map',
  record: 'expected a map',
  array: 'expected a list',
  integer: 'expected a whole number',
  regex: 'invalid format',
  iso_timestamp: 'expected a time such as 2027-01-12T10:04:31Z',
};

/** In words, without the value: a person may have put a secret in the wrong place. */
export function describeSchemaIssue(issue: SchemaIssue): string {
  const keys = (issue.path ?? []).map(({ key }) => key);
  const last = keys.at(-1);
  if (isUnknownKey(issue))
    return `${quoteKeyForMessage(String(last))} is not a known key${describeNonAsciiCharacter(String(last))}`;
  if (isMissingKey(issue)) return `${quoteKeyForMessage(String(last))} is missing`;
  const subject = typeof last === 'string' ? `${quoteKeyForMessage(last)}: ` : '';
  const isStandard = issue.message.startsWith('Invalid ') && issue.message.endsWith(`eceived ${issue.received}`);
  if (!isStandard) return `${subject}${issue.message}`;
  const words = EXPECTED[issue.type] ?? (issue.expected === null ? 'not allowed here' : `expected ${issue.expected}`);
  return `${subject}${words}${suggestTypeFix(issue)}`;
}

/** What the value was most likely meant as. */
function suggestTypeFix({ type, input }: SchemaIssue): string {
  if (type === 'string') return ['number', 'boolean'].includes(typeof input) ? '; put it in quotes' : '';
  if (typeof input !== 'string') return '';
  if (type === 'boolean' && /^(?:yes|no|on|off|y|n)$/i.test(input)) return '; yes, no, on and off are text in YAML 1.2';
  if (type !== 'number') return '';
  if (/^\d+$/.test(input)) return '; remove the quotes';
  return /^[\p{Nd}.,_'\s]+$/u.test(input) ? '; use only digits and a decimal point' : '';
}

/** Why a key that looks right is not: a letter of another script looks alike, or one is invisible. */
function describeNonAsciiCharacter(key: string): string {
  const [letter] = /[^\x20-\x7e]/u.exec(key) ?? [];
  return letter === undefined ? '' : `: it contains the non-ASCII character ${describeCharacter(letter)}; retype it`;
}

/** A key as it is shown in a message; not what begins like a token, or has a run in it that no word is. */
export function quoteKeyForMessage(key: string): string {
  if (/^(?:hv[sbr]|[sbr])\.|(?=[^-_. ]*\d)[^-_. ]{12}|[^-_. ]{30}/.test(key)) return 'this key (not shown)';
  return `"${key.slice(0, 40)}${key.length > 40 ? '…' : ''}"`;
}

/** The library's own messages may quote the text; these do not. */
export const YAML_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  BAD_ALIAS: 'YAML aliases (*) are not allowed',
  ALIAS_PROPS: 'YAML aliases (*) are not allowed',
  BAD_DIRECTIVE: 'YAML directives (%) are not allowed',
  BAD_DQ_ESCAPE: 'invalid escape sequence; use single quotes for text with backslashes',
  BAD_INDENT: 'incorrect indentation',
  BAD_SCALAR_START: 'text cannot start with this character; put it in quotes',
  BLOCK_AS_IMPLICIT_KEY: 'a nested map must start on a new line; put text that contains ": " in quotes',
  BLOCK_IN_FLOW: 'block syntax is not allowed inside { } or [ ]',
  MISSING_CHAR: 'a character is missing: a closing quote or bracket, a comma, a colon, or a space after one',
  MULTILINE_IMPLICIT_KEY: 'a key must be on one line; check for a missing colon',
  MULTIPLE_DOCS: 'a second YAML document (---) is not allowed',
  MULTIPLE_TAGS: 'YAML tags (!) are not allowed',
  NON_STRING_KEY: 'a key must be text; put it in quotes',
  TAB_AS_INDENT: 'tabs are not allowed in indentation; use spaces',
  TAG_RESOLVE_FAILED: 'YAML tags (!) are not allowed',
  UNEXPECTED_TOKEN: 'unexpected text',
};

/** Why a number cannot be taken; `source` is what stands in the file. */
export function describeInvalidNumber(source: string): string {
  const quotes = 'or put it in quotes if it is text';
  if (/^[-+]?0\d/.test(source)) return `some parsers read a number with a leading 0 as octal: remove the 0, ${quotes}`;
  return `write a plain decimal number, ${quotes}`;
}

/** Characters of a line that are looked at: nobody writes longer ones by hand. */
const MAX_SCANNED_LINE_LENGTH = 500;

interface LookalikeRule {
  /** What is wrong, after the code of the character, which is the last group of `pattern`. */
  readonly pattern: RegExp;
  readonly message: string;
}

const BLANK = UNICODE_SPACES.source;
const QUOTES = '[\u2018-\u201f\u00ab\u00bb\u300c\uff02]';
const KEY = String.raw`(?:^|[{,])[ ]*(?:-[ ]+)*["']?[A-Za-z_][\w.-]*["']?`;

/** What word processors, web pages and other keyboards put where YAML has a sign of its own. */
const LOOKALIKE_RULES: readonly LookalikeRule[] = [
  { pattern: new RegExp(`^ *(${BLANK})`), message: 'is not a regular space: indent with spaces' },
  { pattern: new RegExp(`(?:${KEY}:|^ *-) *(${BLANK})`), message: 'is not a regular space: replace it with one' },
  { pattern: new RegExp(`${KEY} *([\uff1a\ufe55\ufe13\u2236\ua789])`), message: 'is not a colon: type : and a space' },
  {
    pattern: /^ *([\u2010-\u2015\u2022\u2212\uff0d])[^\w-]/,
    message: 'does not start a list item: type - and a space',
  },
  { pattern: new RegExp(`(?:${KEY}:|^ *-) +(${QUOTES})`), message: 'is not a YAML quote: type " or \'' },
];

/** `shares:5` and `shares = 5`; an address in a list is none. */
const WITHOUT_BLANK = /^ *(?:- +)?[A-Za-z_][\w.-]*(?::(?=[^\s/])| *=)/;

/**
 * The faults, with those of a line put down to their cause where a character in it only looks like one that YAML knows.
 * The text must have faults: the same characters are fine in a title.
 */
export function explainLookalikeCharacterErrors(
  text: string,
  faults: readonly DocumentIssue[],
): readonly DocumentIssue[] {
  const lines = text.split(/\r\n|\n|\r/);
  const causes = new Map<number, DocumentIssue | undefined>();
  for (const { line = 1 } of faults) {
    if (!causes.has(line))
      causes.set(line, findLookalikeError((lines[line - 1] ?? '').slice(0, MAX_SCANNED_LINE_LENGTH), line));
  }
  return [
    ...[...causes.values()].filter((cause) => cause !== undefined),
    ...faults.filter(({ line = 1 }) => causes.get(line) === undefined),
  ];
}

function findLookalikeError(text: string, line: number): DocumentIssue | undefined {
  for (const { pattern, message } of LOOKALIKE_RULES) {
    const found = pattern.exec(text);
    const character = found?.[1];
    if (found === null || character === undefined) continue;
    return {
      message: `${describeCharacter(character)} ${message}`,
      line,
      column: found.index + found[0].lastIndexOf(character) + 1,
    };
  }
  const sign = WITHOUT_BLANK.exec(text);
  if (sign === null) return undefined;
  return { message: 'separate a key from its value with a colon and a space', line, column: sign[0].length };
}
