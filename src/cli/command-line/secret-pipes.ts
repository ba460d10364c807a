import { waitForInput } from '../../core/files/descriptor.ts';

const PIPE_OPTION = /^--(?:share|pin)-fd(?:=(.*))?$/;

/**
 * Waits for the pipes that deliver a secret, before anything is printed or can fail. Their writer, such as gpg, may be
 * asking for a passphrase at the same terminal. Output would overwrite its dialog, and when Node exits it restores the
 * terminal's echo, which shows the passphrase.
 */
export async function waitForSecretPipes(words: readonly string[]): Promise<void> {
  for (const [index, word] of words.entries()) {
    const match = PIPE_OPTION.exec(word);
    const value = match === null ? '' : (match[1] ?? words[index + 1] ?? '');
    if (/^\d{1,4}$/.test(value)) await waitForInput(Number(value));
  }
}
