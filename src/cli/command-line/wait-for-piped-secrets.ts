import { resolve } from 'node:path';
import { waitForInput, waitForPipe } from '../../core/files/read-file-descriptor.ts';

const PIPE_OPTION = /^--(?:share|pin)-(fd|file)(?:=(.*))?$/;

/**
 * Waits for the pipes that deliver a secret, before anything is printed or can fail. Their writer, such as gpg, may be
 * asking for a passphrase at the same terminal. Output would overwrite its dialog, and when Node exits it restores the
 * terminal's echo, which shows the passphrase.
 */
export async function waitForPipedSecretInputs(words: readonly string[], cwd: string): Promise<void> {
  for (const [index, word] of words.entries()) {
    const [, kind, value = words[index + 1] ?? ''] = PIPE_OPTION.exec(word) ?? [];
    if (kind === 'file') await waitForPipe(resolve(cwd, value));
    else if (kind === 'fd' && /^\d{1,4}$/.test(value)) await waitForInput(Number(value));
  }
}
