import { resolve } from 'node:path';
import type { ShareStoreEntry } from '../store/share-store.ts';
import { matchesShareFingerprint, type Share } from '../../ceremony-protocol/shares/share.ts';
import type { OptionValues } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { readSecretFile } from '../../core/files/files.ts';
import { openCustodianKeys } from '../cli/custodian-keys.ts';
import { type ShareDecryptionKey, decryptIssuedShare } from './decrypt-issued-share.ts';
import { passphraseOptions, readPassphraseOption } from '../cli/passphrase-options.ts';

const MAX_KEY_BYTES = 256 << 10;

export const decryptOptions = {
  ...passphraseOptions,
  'key': { value: 'FILE', description: 'decrypt with the OpenPGP secret key in this file, without gpg' },
  'gnupg-home': { value: 'DIR', description: 'use this GnuPG home directory instead of the default' },
} as const;

type Values = OptionValues<typeof decryptOptions>;

/**
 * Decrypts a share with the key that the options name, else with the custodian key or gpg. The caller wipes it.
 * @param stored the description that the share must match, if it is from the store.
 */
export async function decryptShare(
  context: CommandContext,
  values: Values,
  message: Uint8Array,
  stored?: ShareStoreEntry,
): Promise<Share> {
  const decryptionKey = await resolveDecryptionKey(context, values);
  const share = await decryptIssuedShare(message, decryptionKey).finally(() => {
    if (decryptionKey.kind === 'file') decryptionKey.key.wipe();
    if (decryptionKey.kind === 'keys') decryptionKey.keys.close();
  });
  if (stored === undefined || stored.fingerprints.every((one) => matchesShareFingerprint(share, one))) return share;
  share.bytes.wipe();
  throw new QuorateError('share-invalid', `the share in ${stored.file} does not match its stored fingerprint`, {
    hint: 'Restore the folder from your backup.',
  });
}

async function resolveDecryptionKey(context: CommandContext, values: Values): Promise<ShareDecryptionKey> {
  if (values.key === undefined) {
    return { kind: 'keys', keys: await openCustodianKeys(context, { ...values, quietsTerminal: false }) };
  }
  if (values['gnupg-home'] !== undefined)
    throw new QuorateError('usage', '--key and --gnupg-home cannot be used together');
  return {
    kind: 'file',
    openpgp: await context.openpgp(),
    key: await readSecretFile(resolve(context.cwd, values.key), { limit: MAX_KEY_BYTES, form: 'bytes' }),
    passphrase: async () =>
      (await readPassphraseOption(context.cwd, values)) ??
      context.prompts.secret('Passphrase of the key file', { instead: '--passphrase-file FILE' }),
  };
}
