import { existsSync } from 'node:fs';
import { printIndented } from './print-indented.ts';
import { isQuorateError, type QuorateError } from '../../core/errors.ts';
import { formatRelativePath, wrapLines } from '../../core/text-layout.ts';
import type { SshKeygen } from '../../core/programs/ssh-keygen.ts';
import type { CommandOutput, Prompts } from './terminal.ts';

/** Context for the prompts of gpg and ssh-keygen, which say neither whose key they unlock nor why. */

interface Terminal {
  readonly prompts: Prompts;
  readonly output: CommandOutput;
}

export interface PassphrasePromptDetails {
  /** The key's owner. Default: the person at the terminal. */
  readonly owner?: string | undefined;
  /** The object that is decrypted or signed, such as `the root token`. */
  readonly object: string;
}

const possessive = (owner: string | undefined): string => (owner === undefined ? 'your' : `${owner}'s`);

function announce({ prompts, output }: Terminal, text: string): void {
  if (prompts.interactive) printIndented(output, text);
}

export function announceGpgPrompt(terminal: Terminal, { owner, object }: PassphrasePromptDetails): void {
  announce(
    terminal,
    `To decrypt ${object}, gpg may ask for the passphrase or PIN of ${possessive(owner)} OpenPGP key.`,
  );
}

/** Shows an error after which the command continues. */
export function showRecoverableError({ output }: Pick<Terminal, 'output'>, error: QuorateError): void {
  for (const line of wrapLines(error.message, 80, '  ')) output.say(output.paint.bad(line));
  for (const line of wrapLines(error.hint ?? '', 80, '  ')) output.say(output.paint.dim(line));
}

/**
 * Repeats `work` after a user error if the user agrees. It never retries unasked: a card locks after a few wrong PINs.
 */
export async function retryIfUserConfirms<T>(
  terminal: Terminal,
  isUserError: (error: QuorateError) => boolean,
  work: () => Promise<T>,
): Promise<T> {
  for (;;) {
    try {
      return await work();
    } catch (error) {
      if (!terminal.prompts.interactive || !isQuorateError(error) || !isUserError(error)) throw error;
      showRecoverableError(terminal, error);
      if (!(await terminal.prompts.confirm('Try again?'))) throw error;
    }
  }
}

/** Returns an ssh-keygen that announces each signature, and offers another try after a wrong passphrase. */
export function withSshPassphrasePrompts(
  terminal: Terminal & { readonly cwd: string },
  sshKeygen: SshKeygen,
  { owner, object }: PassphrasePromptDetails,
): SshKeygen {
  return {
    ...sshKeygen,
    sign: (request) =>
      retryIfUserConfirms(
        terminal,
        ({ code }) => code === 'key-unusable' && existsSync(request.key),
        () => {
          const key = `${possessive(owner)} SSH key ${formatRelativePath(terminal.cwd, request.key)}`;
          announce(terminal, `To sign ${object}, ssh-keygen may ask for the passphrase or PIN of ${key}.`);
          return sshKeygen.sign(request);
        },
      ),
  };
}
