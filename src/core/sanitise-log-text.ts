import { isSecretArgument } from './secret-detection.ts';

const MAX_TEXT_CHARACTERS = 300;
/** Control characters, which could drive a terminal, marks that turn the writing direction round, and half characters. */
const UNSAFE = /[\p{C}\p{Zl}\p{Zp}]/gu;
/** Tokens and shares stand in paths where somebody typed one as a name. */
const WORD = /[^\s/"'=,;:()]+/g;

/** Text of a log that stays text wherever it is shown: `\u001b` in place of what it stands for, 300 characters at most. */
export function sanitiseLogText(text: string): string {
  const safe = text
    .slice(0, MAX_TEXT_CHARACTERS + 1)
    .replaceAll(WORD, (word) => (isSecretArgument(word) ? '[redacted]' : word))
    .replaceAll(UNSAFE, (character) =>
      [...Array(character.length).keys()]
        .map((at) => `\\u${character.charCodeAt(at).toString(16).padStart(4, '0')}`)
        .join(''),
    );
  return safe.length > MAX_TEXT_CHARACTERS ? `${safe.slice(0, MAX_TEXT_CHARACTERS - 1)}…` : safe;
}
