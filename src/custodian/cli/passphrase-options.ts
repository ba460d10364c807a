import { resolve } from 'node:path';
import type { OptionValues } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { readSecretFromFd, readSecretFile } from '../../core/files/files.ts';
import type { Secret } from '../../core/secret.ts';

export const passphraseOptions = {
  'passphrase-file': { value: 'FILE', description: "your custodian key's passphrase, in a 0600 file" },
  'passphrase-fd': { value: 'N', description: 'read the passphrase from a file descriptor' },
} as const;

export type PassphraseOptionValues = OptionValues<typeof passphraseOptions>;

export const hasPassphraseOption = (values: PassphraseOptionValues): boolean =>
  (values['passphrase-file'] ?? values['passphrase-fd']) !== undefined;

/** Reads the passphrase that the options name, if any. The caller wipes it. */
export async function readPassphraseOption(cwd: string, values: PassphraseOptionValues): Promise<Secret | undefined> {
  const { 'passphrase-file': file, 'passphrase-fd': descriptor } = values;
  if (descriptor === undefined) return file === undefined ? undefined : readSecretFile(resolve(cwd, file));
  if (file !== undefined)
    throw new QuorateError('usage', '--passphrase-file and --passphrase-fd cannot be used together');
  if (!/^\d{1,4}$/.test(descriptor))
    throw new QuorateError('usage', '--passphrase-fd takes the number of an open descriptor');
  return readSecretFromFd(Number(descriptor));
}
