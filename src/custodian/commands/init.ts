import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import * as v from 'valibot';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { assertNoCustodianIdentity, saveCustodianIdentity } from '../store/identity.ts';
import {
  createCeremonyScriptCustodianEntry,
  renderCeremonyScriptCustodianEntry,
} from '../store/custodian-yaml-entry.ts';
import { slugifyPersonName, personNameSchema } from '../../ceremony-protocol/scripts/common-fields.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { writeNewFileWithCallback } from '../../core/files/files.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { generateCustodianKey, type GeneratedCustodianKey } from '../../core/openpgp/custodian-key.ts';
import type { AgeRecipients } from '../../core/programs/age.ts';
import type { Secret } from '../../core/secret.ts';
import { hasPassphraseOption, passphraseOptions, readPassphraseOption } from '../cli/passphrase-options.ts';

const MIN_PASSPHRASE_CHARACTERS = 12;
const PUBLIC_FILE_MODE = 0o644;

const options = {
  'name': { value: 'NAME', description: 'your name, as it will appear in ceremony scripts (default: prompt)' },
  'output': { value: 'FILE', description: 'the new public key file (default: your-name.asc)' },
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

type Values = OptionValues<typeof options>;

interface ProtectedKey extends Omit<GeneratedCustodianKey, 'secretKey'> {
  readonly secretKey: Uint8Array;
}

/** `quorate custodian init`: creates a custodian's keys without gpg, and writes the public file that scripts name. */
export const command = defineCommand({
  options,
  examples: [
    { command: 'quorate custodian init --name "Alice Example"', text: 'asks for a new passphrase' },
    {
      command: 'quorate custodian init --name "Alice Example" --age-identity ~/.ssh/id_ed25519',
      text: 'encrypts the new custodian key to your SSH key instead of a passphrase; needs the age program',
    },
  ],
  async run(context, values) {
    const home = resolveCustodianHome(context.env);
    assertNoCustodianIdentity(home);
    const age = readAgeOptions(context, values);
    const name = await readName(context, values.name);
    const output = values.output ?? `${slugifyPersonName(name)}.asc`;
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
    await saveCustodianIdentity(home, { ...identity, ...protection }, key).catch(async (error: unknown) => {
      await rm(publicFile, { force: true });
      throw error;
    });
    const entry = createCeremonyScriptCustodianEntry(identity, basename(publicFile));
    context.output.result({ ...identity, protection: protection.protection, publicFile, home, entry }, () => [
      ...wrapLines(`Created the custodian key of ${name}.`),
      '',
      ...wrapLines(`1. Send your administrator ${output} and this ceremony script entry:`, 80),
      '',
      ...renderCeremonyScriptCustodianEntry(entry),
      '',
      '2. Read this fingerprint to your administrator on the telephone:',
      `   ${entry.pgp.fingerprint}`,
      '',
      '3. Back up this folder now, and after each ceremony that gives you a share:',
      `   ${home}`,
      `   Without it and your ${age === undefined ? 'passphrase' : 'age identity'}, you cannot decrypt your shares.`,
    ]);
    return undefined;
  },
});

async function readName({ prompts }: CommandContext, nameOption: string | undefined): Promise<string> {
  const check = (text: string): true | string => v.safeParse(personNameSchema, text.trim()).issues?.[0].message ?? true;
  const name =
    nameOption ??
    (await prompts.text('Your name, as it will appear in ceremony scripts', { instead: '--name NAME', check }));
  const problem = check(name);
  if (problem === true) return v.parse(personNameSchema, name.trim());
  throw new QuorateError('usage', `invalid --name: ${problem}`, { hint: 'Example: --name "Alice Example"' });
}

/**
 * Validates the age options.
 * @returns undefined if the key is to have a passphrase.
 */
function readAgeOptions({ cwd }: CommandContext, values: Values): AgeRecipients | undefined {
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
  const passphrase = (await readPassphraseOption(context.cwd, values)) ?? (await askNewPassphrase(context));
  try {
    if (isTooShort(passphrase)) {
      throw new QuorateError('usage', `the passphrase has fewer than ${MIN_PASSPHRASE_CHARACTERS} characters`, {
        hint: 'Use a longer passphrase, such as six random words.',
      });
    }
    const key = await generateCustodianKey(name, passphrase);
    return { ...key, secretKey: key.secretKey.expose((bytes) => bytes.slice()) };
  } finally {
    passphrase.wipe();
  }
}

/** Checks the length in characters, by counting UTF-8 lead bytes. */
const isTooShort = (passphrase: Secret): boolean =>
  passphrase.expose((bytes) => bytes.reduce((count, byte) => count + ((byte & 0xc0) === 0x80 ? 0 : 1), 0)) <
  MIN_PASSPHRASE_CHARACTERS;

async function askNewPassphrase({ prompts, output }: CommandContext): Promise<Secret> {
  const instead = '--passphrase-file FILE or --age-identity FILE';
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
