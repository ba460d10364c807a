import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { type CustodianIdentity, loadCustodianIdentity } from '../store/identity.ts';
import { announceGpgPrompt } from '../../cli/terminal/passphrase-prompts.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import type { UnlockedCustodianKey } from '../../core/openpgp/custodian-key.ts';
import type { Secret } from '../../core/secret.ts';
import { hasPassphraseOption, type PassphraseOptionValues, readPassphraseOption } from './passphrase-options.ts';

const MAX_PASSPHRASE_TRIES = 3;

/** A custodian's keys: the identity from `custodian init`, and gpg for messages to any other key. */
export interface CustodianKeys {
  /** The identity from `custodian init`, or undefined if this machine has none. Available without a prompt. */
  readonly identity: { readonly name: string; readonly pgp: string; readonly ssh: string } | undefined;
  /** True while `unlock` would show quorate's own passphrase prompt: false for age, and once unlocked. */
  needsPassphrase(): boolean;
  /**
   * Unlocks the identity once per process, and asks again after a wrong passphrase. Does nothing without an identity.
   * @param question replaces the prompt's default text.
   * @throws QuorateError `key-unusable`, `terminal-needed`, `cancelled`, `program-missing` (age).
   */
  unlock(question?: string): Promise<void>;
  /** Reports whether the message is encrypted to the identity. Never prompts. */
  isRecipient(message: Uint8Array): Promise<boolean>;
  /** Decrypts with the identity if the message is encrypted to it, else with gpg. The caller wipes the result. */
  decrypt(message: Uint8Array): Promise<Secret>;
  /** Creates an armoured SSH signature with the identity, as `ssh-keygen -Y sign` does. */
  sign(namespace: string, bytes: Uint8Array): Promise<Uint8Array>;
  /** Wipes the unlocked key. Also runs when the command exits. */
  close(): void;
}

interface KeyOptions extends PassphraseOptionValues {
  readonly 'gnupg-home'?: string | undefined;
  /**
   * Whether the terminal's echo is turned off after gpg or age has used it, as a ceremony needs (the default). A command
   * in a pipeline must leave the terminal to the next one.
   */
  readonly 'quietsTerminal'?: boolean;
}

/**
 * Loads this machine's custodian identity, if any, still locked.
 * @throws QuorateError as `loadCustodianIdentity`.
 */
export async function openCustodianKeys(context: CommandContext, options: KeyOptions = {}): Promise<CustodianKeys> {
  const identity = await loadCustodianIdentity(resolveCustodianHome(context.env));
  let unlocked: UnlockedCustodianKey | undefined;
  let unlocking: Promise<UnlockedCustodianKey> | undefined;

  async function unlockOnce(question?: string): Promise<UnlockedCustodianKey> {
    if (identity === undefined) {
      throw new QuorateError('key-unusable', 'there is no custodian key on this machine', {
        hint: 'Create one with `quorate custodian init`, or name your SSH key with --key.',
      });
    }
    unlocking ??= unlockIdentity(context, identity, options, question);
    try {
      return (unlocked = await unlocking);
    } catch (error) {
      unlocking = undefined;
      throw error;
    }
  }
  const close = (): void => {
    unlocked?.wipe();
    unlocked = undefined;
    unlocking = undefined;
  };
  if (identity !== undefined) context.atEnd(close);
  const isRecipient = async (message: Uint8Array): Promise<boolean> =>
    identity !== undefined && (await isForIdentity(message, identity));

  return {
    identity: identity && { name: identity.name, pgp: identity.pgp, ssh: identity.ssh },
    needsPassphrase: () =>
      identity?.protection === 'passphrase' && unlocked === undefined && !hasPassphraseOption(options),
    async unlock(question) {
      if (identity !== undefined) await unlockOnce(question);
    },
    isRecipient,
    async decrypt(message) {
      if (await isRecipient(message)) return (await unlockOnce()).decrypt(message);
      if (options.quietsTerminal !== false)
        announceGpgPrompt(context, { object: 'your share or ticket (Vault token)' });
      const { gpg } = await context.programs();
      const gpgOptions = { home: options['gnupg-home'], signal: context.signal };
      return withTerminalEcho(context, options, () => gpg.decrypt(message, gpgOptions)).catch((error: unknown) => {
        if (identity === undefined || !isQuorateError(error, 'program-missing')) throw error;
        throw new QuorateError(
          'share-undecryptable',
          `the OpenPGP message is not encrypted to ${identity.name}'s custodian key`,
          {
            hint: 'Use the file that was issued to you. For a share that is encrypted to a gpg key or card, install GnuPG.',
          },
        );
      });
    },
    sign: async (namespace, bytes) => (await unlockOnce()).sign(namespace, bytes),
    close,
  };
}

/** Loads OpenPGP.js lazily: it is large, and a custodian who uses gpg does not need it. */
const loadKeyCode = () => import('../../core/openpgp/custodian-key.ts');

async function isForIdentity(message: Uint8Array, identity: CustodianIdentity): Promise<boolean> {
  return (await loadKeyCode()).isEncryptedTo(message, await readFileWithLimit(identity.publicKeyFile));
}

/** Restores terminal echo during `work`, so that another program can prompt. */
async function withTerminalEcho<T>(context: CommandContext, options: KeyOptions, work: () => Promise<T>): Promise<T> {
  if (options.quietsTerminal === false) return work();
  context.prompts.quiet(false);
  try {
    return await work();
  } finally {
    context.prompts.quiet(true);
  }
}

async function unlockIdentity(
  context: CommandContext,
  identity: CustodianIdentity,
  options: KeyOptions,
  question = `Passphrase of ${identity.name}'s custodian key`,
): Promise<UnlockedCustodianKey> {
  const file = await readFileWithLimit(identity.secretKeyFile);
  const key =
    identity.protection === 'age'
      ? await withTerminalEcho(context, options, () => unlockWithAge(context, identity, file))
      : await unlockWithPassphrase(context, file, options, question);
  if (key?.fingerprint === identity.pgp) return key;
  key?.wipe();
  throw new QuorateError('key-unusable', `${identity.secretKeyFile} is not ${identity.name}'s custodian key`, {
    hint: 'Restore the whole folder from your backup.',
  });
}

async function unlockWithPassphrase(
  context: CommandContext,
  file: Uint8Array,
  options: KeyOptions,
  question: string,
): Promise<UnlockedCustodianKey> {
  const { unlockCustodianKey } = await loadKeyCode();
  const suppliedPassphrase = await readPassphraseOption(context.cwd, options);
  for (let triesLeft = suppliedPassphrase === undefined ? MAX_PASSPHRASE_TRIES : 1; triesLeft > 0; triesLeft -= 1) {
    const passphrase =
      suppliedPassphrase ?? (await context.prompts.secret(question, { instead: '--passphrase-file FILE' }));
    const key = await unlockCustodianKey(file, passphrase).finally(() => {
      passphrase.wipe();
    });
    if (key !== undefined) return key;
    if (triesLeft > 1) context.output.say('  Wrong passphrase. Try again.');
  }
  throw new QuorateError('key-unusable', 'wrong passphrase for the custodian key', {
    hint: 'Give the passphrase that you chose at `quorate custodian init`. Wrong tries do not lock the key. If you have forgotten it, run `quorate custodian recover`.',
  });
}

async function unlockWithAge(
  context: CommandContext,
  identity: CustodianIdentity,
  file: Uint8Array,
): Promise<UnlockedCustodianKey | undefined> {
  const { QUORATE_AGE_IDENTITY: identityPath = '' } = context.env;
  const identityFiles = identityPath === '' ? (identity['age-identities'] ?? []) : [resolve(context.cwd, identityPath)];
  // age fails on a missing file even when another one would do.
  const existingFiles = identityFiles.filter((path) => existsSync(path));
  if (existingFiles.length === 0) {
    const problem =
      identityFiles.length === 0 ? 'no age identity file is configured' : `${identityFiles.join(', ')} is missing`;
    throw new QuorateError('key-unusable', `the custodian key is encrypted with age, and ${problem}`, {
      hint: 'Set QUORATE_AGE_IDENTITY to your age identity file or SSH private key.',
    });
  }
  const [{ age }, { unlockCustodianKey }] = await Promise.all([context.programs(), loadKeyCode()]);
  const plaintext = await age.decrypt(file, existingFiles, context.signal);
  try {
    return await plaintext.expose((bytes) => unlockCustodianKey(bytes));
  } finally {
    plaintext.wipe();
  }
}
