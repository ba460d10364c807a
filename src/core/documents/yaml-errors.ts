import type * as v from 'valibot';
import type { DocumentIssue } from '../errors.ts';
import { describeCharacter, UNICODE_SPACES } from '../text-encoding.ts';

/*
 * Error messages for YAML documents. They name the character or the cause, never a value, which may be a misplaced
 * secret.
 */

export type SchemaIssue = v.BaseIssue<unknown>;

export function isUnknownKey(issue: SchemaIssue): boolean {
  return issue.type === 'strict_object' && issue.expected === 'never';
}

function isMissingKey(issue: SchemaIssue): boolean {
  const last = issue.path?.at(-1);
  return last?.origin === 'key' && !isUnknownKey(issue) && !Object.hasOwn(last.input as object, last.key as string);
}

const EXPECTED_TYPE_MESSAGES: Readonly<Record<string, string>> = {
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

/** Describes a schema issue without quoting the value, which may be a misplaced secret. */
export function describeSchemaIssue(issue: SchemaIssue): string {
  const keys = (issue.path ?? []).map(({ key }) => key);
  const last = keys.at(-1);
  if (isUnknownKey(issue))
    return `${quoteKeyForMessage(String(last))} is not a known key${describeNonAsciiCharacter(String(last))}`;
  if (isMissingKey(issue)) return `${quoteKeyForMessage(String(last))} is missing`;
  const subject = typeof last === 'string' ? `${quoteKeyForMessage(last)}: ` : '';
  const isStandard = issue.message.startsWith('Invalid ') && issue.message.endsWith(`eceived ${issue.received}`);
  if (!isStandard) return `${subject}${issue.message}`;
  const description =
    EXPECTED_TYPE_MESSAGES[issue.type] ?? (issue.expected === null ? 'not allowed here' : `expected ${issue.expected}`);
  return `${subject}${description}${suggestTypeFix(issue)}`;
}

/** Suggests a fix for a value that was probably meant as another type. */
function suggestTypeFix({ type, input }: SchemaIssue): string {
  if (type === 'string') return ['number', 'boolean'].includes(typeof input) ? '; put it in quotes' : '';
  if (typeof input !== 'string') return '';
  if (type === 'boolean' && /^(?:yes|no|on|off|y|n)$/i.test(input)) return '; yes, no, on and off are text in YAML 1.2';
  if (type !== 'number') return '';
  if (/^\d+$/.test(input)) return '; remove the quotes';
  return /^[\p{Nd}.,_'\s]+$/u.test(input) ? '; use only digits and a decimal point' : '';
}

/** Explains why a key that looks right is unknown: it contains a lookalike or invisible character. */
function describeNonAsciiCharacter(key: string): string {
  const [character] = /[^\x20-\x7e]/u.exec(key) ?? [];
  return character === undefined
    ? ''
    : `: it contains the non-ASCII character ${describeCharacter(character)}; retype it`;
}

/** Quotes a key for a message. Hides keys that start like a token or contain a long run that may be a secret. */
export function quoteKeyForMessage(key: string): string {
  if (/^(?:hv[sbr]|[sbr])\.|(?=[^-_. ]*\d)[^-_. ]{12}|[^-_. ]{30}/.test(key)) return 'this key (not shown)';
  return `"${key.slice(0, 40)}${key.length > 40 ? '…' : ''}"`;
}

/** Replacements for the YAML library's error messages, which may quote the input. */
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

/** Explains why a number is rejected. `source` is its literal text in the file. */
export function describeInvalidNumber(source: string): string {
  const quotes = 'or put it in quotes if it is text';
  if (/^[-+]?0\d/.test(source)) return `some parsers read a number with a leading 0 as octal: remove the 0, ${quotes}`;
  return `write a plain decimal number, ${quotes}`;
}

/** The number of characters scanned per line. Hand-written lines are shorter. */
const MAX_SCANNED_LINE_LENGTH = 500;

interface LookalikeRule {
  /** Matches the mistake and captures the offending character. `message` is printed after the character's code. */
  readonly pattern: RegExp;
  readonly message: string;
}

const UNICODE_SPACE_SOURCE = UNICODE_SPACES.source;
const QUOTES = '[\u2018-\u201f\u00ab\u00bb\u300c\uff02]';
const KEY = String.raw`(?:^|[{,])[ ]*(?:-[ ]+)*["']?[A-Za-z_][\w.-]*["']?`;

/** Lookalikes of YAML syntax characters, as produced by word processors, web pages and other keyboard layouts. */
const LOOKALIKE_RULES: readonly LookalikeRule[] = [
  { pattern: new RegExp(`^ *(${UNICODE_SPACE_SOURCE})`), message: 'is not a regular space: indent with spaces' },
  {
    pattern: new RegExp(`(?:${KEY}:|^ *-) *(${UNICODE_SPACE_SOURCE})`),
    message: 'is not a regular space: replace it with one',
  },
  {
    pattern: new RegExp(`${KEY} *([\uff1a\ufe55\ufe13\u2236\ua789])`),
    message: 'looks like a colon: replace it with an ASCII colon and a space',
  },
  {
    pattern: /^ *([\u2010-\u2015\u2022\u2212\uff0d])[^\w-]/,
    message: 'does not start a list item: type - and a space',
  },
  { pattern: new RegExp(`(?:${KEY}:|^ *-) +(${QUOTES})`), message: 'is not a YAML quote: type " or \'' },
];

/** Matches `shares:5` and `shares = 5`, but not a URL in a list. */
const BAD_KEY_SEPARATOR = /^ *(?:- +)?[A-Za-z_][\w.-]*(?::(?=[^\s/])| *=)/;

/**
 * Replaces the errors on a line with their cause if the line contains a lookalike of a YAML syntax character. Only
 * lines with errors are scanned, because the same characters are valid in a title.
 */
export function explainLookalikeCharacterErrors(
  text: string,
  issues: readonly DocumentIssue[],
): readonly DocumentIssue[] {
  const lines = text.split(/\r\n|\n|\r/);
  const causes = new Map<number, DocumentIssue | undefined>();
  for (const { line = 1 } of issues) {
    if (!causes.has(line))
      causes.set(line, findLookalikeError((lines[line - 1] ?? '').slice(0, MAX_SCANNED_LINE_LENGTH), line));
  }
  return [
    ...[...causes.values()].filter((cause) => cause !== undefined),
    ...issues.filter(({ line = 1 }) => causes.get(line) === undefined),
  ];
}

function findLookalikeError(text: string, line: number): DocumentIssue | undefined {
  for (const { pattern, message } of LOOKALIKE_RULES) {
    const match = pattern.exec(text);
    const character = match?.[1];
    if (match === null || character === undefined) continue;
    return {
      message: `${describeCharacter(character)} ${message}`,
      line,
      column: match.index + match[0].lastIndexOf(character) + 1,
    };
  }
  const separator = BAD_KEY_SEPARATOR.exec(text);
  if (separator === null) return undefined;
  return { message: 'separate a key from its value with a colon and a space', line, column: separator[0].length };
}
