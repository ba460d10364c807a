import { isSecretArgument, replaceBase64Shares } from './secret-detection.ts';

const MAX_TEXT_CHARACTERS = 300;
/** More than is displayed, because a secret that is cut short is no longer recognised. */
const MAX_SCANNED_CHARACTERS = 1000;
const REDACTED = '[redacted]';
/** Control characters (which could drive a terminal), bidirectional controls and lone surrogates. */
const UNSAFE = /[\p{C}\p{Zl}\p{Zp}]/gu;
/** A word or path segment. A token or share appears in a path if a user typed it as a name. */
const WORD = /[^\s/"'=,;:()]+/g;

/**
 * Makes log text safe to display: redacts secrets, escapes control characters (`\u001b`), truncates to 300 characters.
 */
export function sanitiseLogText(text: string): string {
  const withoutSecretWords = text
    .slice(0, MAX_SCANNED_CHARACTERS)
    .replaceAll(WORD, (word) => (isSecretArgument(word) ? REDACTED : word));
  const safe = replaceBase64Shares(withoutSecretWords, REDACTED)
    .slice(0, MAX_TEXT_CHARACTERS + 1)
    .replaceAll(UNSAFE, (character) =>
      [...Array(character.length).keys()]
        .map((index) => `\\u${character.charCodeAt(index).toString(16).padStart(4, '0')}`)
        .join(''),
    );
  return safe.length > MAX_TEXT_CHARACTERS ? `${safe.slice(0, MAX_TEXT_CHARACTERS - 1)}…` : safe;
}
