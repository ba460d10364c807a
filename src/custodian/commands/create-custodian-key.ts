import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { resolve, basename } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import type { OptionValues } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { writeNewFileWithCallback } from '../../core/files/files.ts';
import { type GeneratedCustodianKey, generateCustodianKey } from '../../core/openpgp/custodian-key.ts';
import type { AgeRecipients } from '../../core/programs/age.ts';
import { passphraseOptions, hasPassphraseOption, readPassphraseOption } from '../cli/passphrase-options.ts';
import { createCeremonyScriptCustodianEntry } from '../store/custodian-yaml-entry.ts';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { type CustodianIdentity, saveCustodianIdentity } from '../store/identity.ts';
import { chooseNewPassphrase } from './new-passphrase.ts';

const PUBLIC_FILE_MODE = 0o644;

export const keyProtectionOptions = {
  ...passphraseOptions,
  'age-recipient': {
    value: 'RECIPIENT',
    repeat: true,
    description: 'protect the key with age instead of a passphrase: an age, SSH or plugin public key, or its file',
  },
  'age-identity': {
    value: 'FILE',
    repeat: true,
    description: 'the age identity or SSH private key that unlocks the key; its path is saved',
  },
} as const;

type Values = OptionValues<typeof keyProtectionOptions>;

interface ProtectedKey extends Omit<GeneratedCustodianKey, 'secretKey'> {
  readonly secretKey: Uint8Array;
}

interface NewKeyOptions {
  readonly name: string;
  /** The file for the public key. */
  readonly output: string;
  /** Called once the new key exists, to make room for it. */
  readonly beforeSave?: () => Promise<void>;
}

interface CreatedCustodianKey extends Pick<CustodianIdentity, 'name' | 'pgp' | 'ssh' | 'protection'> {
  readonly publicFile: string;
  readonly home: string;
  readonly entry: ReturnType<typeof createCeremonyScriptCustodianEntry>;
}

/** Generates a custodian key, stores it on this machine, and writes its public file. */
export async function createCustodianKey(
  context: CommandContext,
  values: Values,
  { name, output, beforeSave }: NewKeyOptions,
): Promise<CreatedCustodianKey> {
  const home = resolveCustodianHome(context.env);
  const age = readAgeOptions(context, values);
  const publicFile = resolve(context.cwd, output);
  if (existsSync(publicFile)) {
    throw new QuorateError('file-exists', `${output} already exists`, { hint: 'Name a new file with --output.' });
  }
  const key = await (age === undefined
    ? protectWithPassphrase(context, name, values)
    : protectWithAge(context, name, age));
  const identity = { name, pgp: key.fingerprint, ssh: key.ssh.fingerprint };
  const protection =
    age === undefined
      ? ({ protection: 'passphrase' } as const)
      : ({ 'protection': 'age', 'age-identities': [...age.identityFiles] } as const);
  // Write the public file first, so that a failure there leaves no identity to block the next attempt.
  await writeNewFileWithCallback(publicFile, async (handle) => {
    await handle.writeFile(key.publicKey);
    await handle.chmod(PUBLIC_FILE_MODE);
  });
  await beforeSave?.();
  await saveCustodianIdentity(home, { ...identity, ...protection }, key).catch(async (error: unknown) => {
    await rm(publicFile, { force: true });
    throw error;
  });
  const entry = createCeremonyScriptCustodianEntry(identity, basename(publicFile));
  return { ...identity, protection: protection.protection, publicFile, home, entry };
}

/**
 * Validates the age options.
 * @returns undefined if the key is to have a passphrase.
 */
export function readAgeOptions({ cwd }: CommandContext, values: Values): AgeRecipients | undefined {
  const { 'age-recipient': recipients = [], 'age-identity': identities = [] } = values;
  if (recipients.length + identities.length === 0) return undefined;
  if (hasPassphraseOption(values)) {
    throw new QuorateError('usage', 'a custodian key is protected by a passphrase or by age, not by both', {
      hint: 'Remove either the passphrase option or the age options.',
    });
  }
  // Never pass on or quote an invalid value: it may be the secret key itself.
  const isKey = (text: string): boolean => /^(?:age1[a-z0-9]|ssh-(?:ed25519|rsa) )/.test(text);
  const isFile = (text: string): boolean => existsSync(resolve(cwd, text));
  if (!recipients.every((one) => isKey(one) || isFile(one))) {
    throw new QuorateError('usage', '--age-recipient is neither a public key nor an existing file', {
      hint: 'Give a key that starts with age1, ssh-ed25519 or ssh-rsa, or a file such as ~/.ssh/id_ed25519.pub.',
    });
  }
  if (!identities.every(isFile)) {
    throw new QuorateError('file-missing', 'the --age-identity file does not exist', {
      hint: 'Give the path of an age identity file or SSH private key, not the key itself.',
    });
  }
  return {
    keys: recipients.filter((one) => !isFile(one)),
    keyFiles: recipients.filter(isFile).map((one) => resolve(cwd, one)),
    identityFiles: identities.map((one) => resolve(cwd, one)),
  };
}

async function protectWithAge(context: CommandContext, name: string, recipients: AgeRecipients): Promise<ProtectedKey> {
  const { age } = await context.programs();
  const { keys, keyFiles, identityFiles } = recipients;
  const key = await generateCustodianKey(name);
  try {
    const encryptTo = keys.length + keyFiles.length > 0 ? { ...recipients, identityFiles: [] } : recipients;
    const secretKey = await age.encrypt(key.secretKey, encryptTo, context.signal);
    if (identityFiles.length === 0) {
      context.output.warn(
        'Unlocking this key was not tested. Set QUORATE_AGE_IDENTITY to your identity file whenever you use the key.',
      );
    } else {
      // age authenticates the plaintext, so a decryption that succeeds proves that the key can be unlocked.
      (await age.decrypt(secretKey, identityFiles, context.signal)).wipe();
    }
    return { ...key, secretKey };
  } finally {
    key.secretKey.wipe();
  }
}

async function protectWithPassphrase(context: CommandContext, name: string, values: Values): Promise<ProtectedKey> {
  const supplied = await readPassphraseOption(context.cwd, values);
  const passphrase = await chooseNewPassphrase(context, supplied, '--passphrase-file FILE or --age-identity FILE');
  try {
    const key = await generateCustodianKey(name, passphrase);
    return { ...key, secretKey: key.secretKey.expose((bytes) => bytes.slice()) };
  } finally {
    passphrase.wipe();
  }
}
