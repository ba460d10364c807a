import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { selectShareByNumber } from '../../ceremony-protocol/shares/share.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { announceGpgPrompt, type PassphrasePromptDetails } from '../../cli/terminal/passphrase-prompts.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readFileWithLimit, readSecretFromFd, readSecretFile } from '../../core/files/files.ts';
import type { GpgOptions } from '../../core/programs/gpg.ts';
import type { ExternalPrograms } from '../../core/programs/external-programs.ts';
import { Secret } from '../../core/secret.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';

/** A non-interactive source of a share. */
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

/** Reads without trimming: a binary PGP message can end with any byte, and whitespace in text is ignored anyway. */
const RAW_BYTES = { form: 'bytes' } as const;

/**
 * Returns the sources that the options name, files before descriptors.
 * @throws QuorateError `usage`.
 */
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
 * Reads a share. A PGP message is decrypted in memory by the user's gpg. The caller wipes the result.
 * @throws QuorateError `file-missing`, `file-mode` (a plaintext share that others can read), `file-invalid`,
 * `share-undecryptable`, `program-missing` (gpg).
 */
export async function readShareSource(
  { cwd }: Pick<CommandContext, 'cwd'>,
  gpg: ExternalPrograms['gpg'],
  source: ShareSource,
  options: GpgOptions,
): Promise<Secret> {
  if (source.kind === 'descriptor') {
    return decryptIfPgp(await readSecretFromFd(source.descriptor, RAW_BYTES), gpg, options);
  }
  const { path, number } = parseSharePath(resolve(cwd, source.path));
  const contents = await readSecretFile(path, RAW_BYTES).catch(async (error: unknown) => {
    if (!isQuorateError(error, 'file-mode')) throw error;
    // An encrypted share may have any file mode: only its custodian can decrypt it.
    const bytes = await readFileWithLimit(path, 64 << 10);
    try {
      if (gpg.isMessage(bytes)) return new Secret(bytes);
    } finally {
      bytes.fill(0);
    }
    throw error;
  });
  const text = await decryptIfPgp(contents, gpg, options);
  if (number === undefined) return text;
  try {
    return selectShareByNumber(text, number);
  } finally {
    text.wipe();
  }
}

/** Takes ownership of `text`. Returns its plaintext if it is a PGP message, else `text` itself. */
async function decryptIfPgp(text: Secret, gpg: ExternalPrograms['gpg'], options: GpgOptions): Promise<Secret> {
  if (!text.expose((bytes) => gpg.isMessage(bytes))) return text;
  try {
    return await text.expose((bytes) => gpg.decrypt(bytes, options));
  } finally {
    text.wipe();
  }
}

/** Parses `init.json#2` as the second share in init.json, unless a file has that exact name. */
function parseSharePath(path: string): { readonly path: string; readonly number?: number } {
  const [, file, number] = /^(.+)#([1-9]\d{0,2})$/.exec(path) ?? [];
  return file === undefined || existsSync(path) ? { path } : { path: file, number: Number(number) };
}

/**
 * Reads a share from a path typed at a prompt. A share pasted there instead is accepted, since the input was hidden.
 * @throws QuorateError as `readShareSource`; the error for a missing file omits the path.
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
 * Hides and discards input typed between prompts from now on, so that a share pasted too early never appears on screen.
 * The returned gpg may still prompt at this terminal, after a line that names the key and its use.
 */
export function disableTerminalEchoExceptForGpg(
  context: Pick<CommandContext, 'prompts' | 'output'>,
  gpg: ExternalPrograms['gpg'],
  promptDetails: PassphrasePromptDetails = { object: 'your share' },
): ExternalPrograms['gpg'] {
  const { prompts } = context;
  prompts.quiet(true);
  return {
    ...gpg,
    async decrypt(message, options) {
      announceGpgPrompt(context, promptDetails);
      prompts.quiet(false);
      try {
        return await gpg.decrypt(message, options);
      } finally {
        prompts.quiet(true);
      }
    },
  };
}
