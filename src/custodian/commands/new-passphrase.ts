import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';

const MIN_PASSPHRASE_CHARACTERS = 12;

/** Checks the length in characters, by counting UTF-8 lead bytes. */
const isTooShort = (passphrase: Secret): boolean =>
  passphrase.expose((bytes) => bytes.reduce((count, byte) => count + ((byte & 0xc0) === 0x80 ? 0 : 1), 0)) <
  MIN_PASSPHRASE_CHARACTERS;

async function askNewPassphrase({ prompts, output }: CommandContext, instead: string): Promise<Secret> {
  for (;;) {
    const first = await prompts.secret('New passphrase for your custodian key', { instead });
    let second: Secret | undefined;
    try {
      if (isTooShort(first)) {
        output.say(`  Use at least ${MIN_PASSPHRASE_CHARACTERS} characters; six random words are a good choice.`);
        continue;
      }
      second = await prompts.secret('The new passphrase again');
      if (first.equals(second)) return first.clone();
      output.say('  The two passphrases differ. Try again.');
    } finally {
      first.wipe();
      second?.wipe();
    }
  }
}

/**
 * Returns the supplied passphrase, or prompts for a new one twice. The caller wipes it.
 * @param instead the options that replace the prompt.
 * @throws QuorateError `usage` if the supplied passphrase is too short.
 */
export async function chooseNewPassphrase(
  context: CommandContext,
  supplied: Secret | undefined,
  instead: string,
): Promise<Secret> {
  if (supplied === undefined) return askNewPassphrase(context, instead);
  if (!isTooShort(supplied)) return supplied;
  supplied.wipe();
  throw new QuorateError('usage', `the passphrase has fewer than ${MIN_PASSPHRASE_CHARACTERS} characters`, {
    hint: 'Use a longer passphrase, such as six random words.',
  });
}
