import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { selectShareByNumber } from '../shares/share.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { announceGpgPrompt, type PassphrasePromptDetails } from '../../cli/terminal/passphrase-prompts.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readFileWithLimit, readSecretDescriptor, readSecretFile } from '../../core/files/files.ts';
import type { GpgOptions } from '../../core/programs/gpg.ts';
import type { ExternalPrograms } from '../../core/programs/external-programs.ts';
import { Secret } from '../../core/secret.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';

/** Where a share comes from, when nobody types it. */
export type ShareSource =
  | { readonly kind: 'file'; readonly path: string }
  | { readonly kind: 'descriptor'; readonly descriptor: number };

export const shareInputOptions = {
  'share-file': {
    value: 'FILE',
    repeat: true,
    description: 'a key share in a 0600 file, or as the issued PGP message; repeat for each',
  },
  'share-fd': { value: 'N', repeat: true, description: 'read a share from a file descriptor; 0 is standard input' },
} as const;

/** A binary PGP message can end with any byte; in text, blanks do not count. */
const RAW_BYTES = { form: 'bytes' } as const;

/** The sources that the options name, in the order: files, descriptors. @throws QuorateError `usage`. */
export function parseShareSources(values: {
  readonly 'share-file'?: readonly string[];
  readonly 'share-fd'?: readonly string[];
}): readonly ShareSource[] {
  return [
    ...(values['share-file'] ?? []).map((path) => ({ kind: 'file', path }) as const),
    ...(values['share-fd'] ?? []).map((text) => {
      if (!/^\d{1,4}$/.test(text)) throw new QuorateError('usage', '--share-fd takes the number of an open descriptor');
      return { kind: 'descriptor', descriptor: Number(text) } as const;
    }),
  ];
}

/**
 * Reads a share; an issued PGP message is decrypted by the user's gpg, in memory. The caller wipes it.
 * @throws QuorateError `file-missing`, `file-mode` (a share in clear that others can read), `file-invalid`,
 *   `share-undecryptable`, `program-missing` (gpg).
 */
export async function readShareSource(
  { cwd }: Pick<CommandContext, 'cwd'>,
  gpg: ExternalPrograms['gpg'],
  source: ShareSource,
  options: GpgOptions,
): Promise<Secret> {
  if (source.kind === 'descriptor') {
    return decryptIfPgp(await readSecretDescriptor(source.descriptor, RAW_BYTES), gpg, options);
  }
  const { path, number } = parseSharePath(resolve(cwd, source.path));
  const given = await readSecretFile(path, RAW_BYTES).catch(async (error: unknown) => {
    if (!isQuorateError(error, 'file-mode')) throw error;
    // A message that only its custodian can read may lie anywhere.
    const bytes = await readFileWithLimit(path, 64 << 10);
    try {
      if (gpg.isMessage(bytes)) return new Secret(bytes);
    } finally {
      bytes.fill(0);
    }
    throw error;
  });
  const text = await decryptIfPgp(given, gpg, options);
  if (number === undefined) return text;
  try {
    return selectShareByNumber(text, number);
  } finally {
    text.wipe();
  }
}

/** Takes over `text`, and gives back what is in it where it is a PGP message. */
async function decryptIfPgp(text: Secret, gpg: ExternalPrograms['gpg'], options: GpgOptions): Promise<Secret> {
  if (!text.expose((bytes) => gpg.isMessage(bytes))) return text;
  try {
    return await text.expose((bytes) => gpg.decrypt(bytes, options));
  } finally {
    text.wipe();
  }
}

/** `init.json#2` is the second share in init.json, unless there is a file of that very name. */
function parseSharePath(path: string): { readonly path: string; readonly number?: number } {
  const [, file, number] = /^(.+)#([1-9]\d{0,2})$/.exec(path) ?? [];
  return file === undefined || existsSync(path) ? { path } : { path: file, number: Number(number) };
}

/**
 * Reads a share from the file that somebody named at a prompt. Who pastes the share itself there meant to give it: it was
 * hidden, and is taken. @throws QuorateError as `readShareSource`; a file that is not there is not called by its name.
 */
export async function readShareFromPromptedPath(
  context: Pick<CommandContext, 'cwd'>,
  gpg: ExternalPrograms['gpg'],
  file: string,
  options: GpgOptions,
): Promise<Secret> {
  if (existsSync(parseSharePath(resolve(context.cwd, file)).path)) {
    return readShareSource(context, gpg, { kind: 'file', path: file }, options);
  }
  if (mayContainSecret(file)) return Secret.fromText(file);
  throw new QuorateError('file-missing', 'the share file does not exist', {
    hint: 'Check the path. It is not repeated here in case it was a secret; the prompt only shows input that matches an existing path.',
  });
}

/**
 * What people type between questions is neither shown nor kept from now on: whoever pastes a share before they are asked
 * must not see it on the screen. The gpg that is returned may ask at this terminal meanwhile, after a line that names
 * the key and its use.
 */
export function disableTerminalEchoExceptForGpg(
  context: Pick<CommandContext, 'prompts' | 'output'>,
  gpg: ExternalPrograms['gpg'],
  use: PassphrasePromptDetails = { object: 'your share' },
): ExternalPrograms['gpg'] {
  const { prompts } = context;
  prompts.quiet(true);
  return {
    ...gpg,
    async decrypt(message, options) {
      announceGpgPrompt(context, use);
      prompts.quiet(false);
      try {
        return await gpg.decrypt(message, options);
      } finally {
        prompts.quiet(true);
      }
    },
  };
}
