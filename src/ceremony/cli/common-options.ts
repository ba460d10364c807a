import { resolve } from 'node:path';
import type { CeremonyDependencies } from '../engine/ceremony-dependencies.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';

/** Builds the ceremony engine's dependencies from the command context. */
export async function createCeremonyDependencies(context: CommandContext): Promise<CeremonyDependencies> {
  const openpgp = await context.openpgp();
  return {
    now: () => new Date(),
    checkPublicKey: (bytes, options) => openpgp.checkPublicKey(bytes, options),
    discardedKey: () => openpgp.discardedKey(),
    encryptToKey: (plaintext, key) => openpgp.encryptToKey(plaintext, key),
  };
}

export const acceptFailedCheckOptions = {
  'accept': { value: 'CODE', repeat: true, description: 'continue even if this check fails; requires --reason' },
  'reason': { value: 'TEXT', description: 'the reason for --accept, saved in the ceremony record' },
  'longest-wait': {
    value: 'MINUTES',
    description:
      'stop the ceremony, and cancel its key operation, after this long without input (default: from quorate.yaml)',
  },
} as const;

/** The option that names the folder for remote custodians' invitations and receipts. */
export const remoteFolderOption = {
  remote: {
    value: 'DIR',
    formerly: 'apart',
    description: 'the folder for exchanging ceremony invitations and signed receipts with remote custodians',
  },
} as const;

/**
 * Maps each check code accepted with `--accept` to the reason.
 * @throws QuorateError `usage` if no reason is given.
 */
export function parseAcceptedFailedChecks(values: {
  readonly accept?: readonly string[];
  readonly reason?: string;
}): ReadonlyMap<string, string> {
  const { accept = [], reason } = values;
  if (accept.length > 0 && (reason ?? '').trim() === '') {
    throw new QuorateError(
      'usage',
      '--accept needs --reason, to save in the ceremony record why the failed check was accepted',
    );
  }
  return new Map(accept.map((code) => [code, reason ?? '']));
}

interface Person {
  readonly name: string;
  readonly pgp?: { readonly file: string; readonly fingerprint: string };
}

/**
 * Parses a NAME=KEYFILE option into a person entry for a script.
 * @throws QuorateError `usage`, `key-unusable`.
 */
export async function parseNameAndKeyFileOption(
  context: CommandContext,
  flag: string,
  { keyless = false } = {},
): Promise<Person> {
  if (keyless && !flag.includes('=')) return { name: flag };
  const [, name, file] = /^([^=]+)=(.+)$/.exec(flag) ?? [];
  if (name === undefined || file === undefined) {
    throw new QuorateError('usage', 'specify each person as NAME=KEYFILE, such as "Alice Example=keys/alice.asc"');
  }
  const path = resolve(context.cwd, file);
  const openpgp = await context.openpgp();
  const options = { now: new Date(), minimumValidityDays: 0 };
  const { fingerprint } = await openpgp.checkPublicKey(await readFileWithLimit(path), options);
  return { name, pgp: { file: path, fingerprint } };
}
