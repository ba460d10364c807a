import type { Command, Given } from '../command.ts';
import { QuorateError } from '../../core/errors.ts';
import { isSecretWord } from '../../core/secret-shapes.ts';

/** What is given for these looks like a share and is public. */
const PUBLIC = new Set(['SHA256', 'HASH', 'HEX', 'KEY', 'INDEX', 'RUN']);

/**
 * Refuses, without repeating it, a share or a token in the place of something else, which errors, titles and records
 * would show. The last `others` arguments are not quorate's, but those of a program that it is to run.
 * @throws QuorateError `usage`.
 */
export function refuseSecretWords(
  { arguments: named = [], options }: Pick<Command, 'arguments' | 'options'>,
  { args, values }: Given,
  others: number,
): void {
  args.slice(0, args.length - others).forEach((word, index) => {
    check((named[index] ?? named.at(-1))?.name ?? 'an argument', word);
  });
  for (const [name, value] of Object.entries(values)) {
    if (PUBLIC.has(options[name]?.value ?? '')) continue;
    for (const word of [value].flat()) if (typeof word === 'string') check(`--${name}`, word);
  }
}

function check(place: string, word: string): void {
  if (!isSecretWord(word)) return;
  throw new QuorateError('usage', `${place}: this looks like a share or a token, and is not shown`, {
    hint: 'If it is one, treat it as compromised: it is in the history of your shell now. If it names a file, begin with ./',
  });
}
