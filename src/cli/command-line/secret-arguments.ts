import type { Command, ParsedArguments } from '../command.ts';
import { QuorateError } from '../../core/errors.ts';
import { wrapWithHangingIndent } from '../../core/text-layout.ts';
import { isSecretArgument } from '../../core/secret-detection.ts';

/** Values of these types look like a share and are public. */
const PUBLIC_VALUE_TYPES = new Set(['HEX', 'KEY', 'INDEX', 'RUN']);
const DIGEST_TYPES = new Set(['SHA256', 'HASH']);
/** At most 32 bytes. A share has 33. */
const DIGEST = /^(?:[0-9a-f]{1,64}|[A-Za-z0-9+/]{43}=)$/i;
const SHARE = /^(?:[0-9a-f]{66}|[A-Za-z0-9+/]{44})$/i;
/** Arguments that belong to a program that quorate runs. */
const PROGRAM_ARGUMENTS = new Set(['CMD', 'COMMAND', 'WORD']);

const HISTORY_ADVICE =
  "If it is a secret, it is now in your shell's history. Delete that line (bash: history -d NUMBER; zsh: exit, then edit " +
  '~/.zsh_history) and treat it as compromised: have the administrator rotate the shares or revoke the token. ' +
  'Enter shares at the hidden prompt or with --share-file.';

/**
 * Rejects a share or token given as an argument, without printing it; errors, titles and records would otherwise show
 * it. `programArgumentCount` counts the arguments after --, which are not checked if they belong to another program.
 * @throws QuorateError `usage`.
 */
export function assertNoSecretArguments(
  { arguments: argumentSpecs = [], options }: Pick<Command, 'arguments' | 'options'>,
  { args, values }: ParsedArguments,
  programArgumentCount: number,
): void {
  const runsProgram = PROGRAM_ARGUMENTS.has(argumentSpecs.at(-1)?.name ?? '');
  args.slice(0, args.length - (runsProgram ? programArgumentCount : 0)).forEach((word, index) => {
    if (isSecretValue(word))
      throw secretArgumentError((argumentSpecs[index] ?? argumentSpecs.at(-1))?.name ?? 'an argument');
  });
  for (const [name, value] of Object.entries(values)) {
    const isSecret = (word: unknown): boolean => typeof word === 'string' && isSecretValue(word, options[name]?.value);
    if ([value].flat().some(isSecret)) throw secretArgumentError(`--${name}`);
  }
}

/**
 * The warning for a share or a token that `assertNoSecretArguments` does not see: in a command line that cannot be parsed or
 * asks for help, in an option that a later one overrides, or in NAME=VALUE. Empty if there is none.
 * @param valueTypes the type of each known option's value, by the option's long form.
 */
export function buildSecretArgumentWarning(words: readonly string[], valueTypes: ReadonlyMap<string, string>): string {
  const hasSecret = words.some((word, index) => {
    const [, option = words[index - 1] ?? '', value = word] = /^(-[\w-]+)=(.*)$/s.exec(word) ?? [];
    const assigned = /^[^=]+=(.+)$/.exec(value)?.[1] ?? '';
    return isSecretValue(value, valueTypes.get(option)) || (SHARE.test(assigned) && isSecretArgument(assigned));
  });
  if (!hasSecret) return '';
  return `${wrapWithHangingIndent('warning  ', `An argument looks like a share or a token. ${HISTORY_ADVICE}`).join('\n')}\n`;
}

function isSecretValue(word: string, type = ''): boolean {
  const isPublic = PUBLIC_VALUE_TYPES.has(type) || (DIGEST_TYPES.has(type) && DIGEST.test(word));
  return !isPublic && isSecretArgument(word);
}

function secretArgumentError(position: string): QuorateError {
  return new QuorateError('usage', `${position}: the value looks like a share or a token, and is not shown`, {
    hint: `${HISTORY_ADVICE} If it is a file name, prefix it with ./`,
  });
}
