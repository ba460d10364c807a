import { resolve } from 'node:path';
import type { OptionValues } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { withSshPassphrasePrompts } from '../../cli/terminal/passphrase-prompts.ts';
import { QuorateError } from '../../core/errors.ts';
import type { SshSigner } from '../../core/programs/ssh-keygen.ts';
import { openCustodianKeys } from './custodian-keys.ts';
import { passphraseOptions } from './passphrase-options.ts';

export const sshSigningKeyOptions = {
  key: {
    value: 'FILE',
    description: 'your SSH key: a private key, or the public key of one in ssh-agent (default: your custodian key)',
  },
  as: { value: 'NAME', description: 'your name (default: the name on your custodian key)' },
  ...passphraseOptions,
} as const;

interface Signer {
  readonly name: string;
  /** The key's path, or the custodian key's name in messages. */
  readonly key: string;
  readonly sshKeygen: SshSigner;
}

/**
 * Selects the name and key from the options, else from `custodian init`. Does not prompt.
 * @param example a complete command line, for the hint.
 * @param object the document that is signed, for the prompt.
 * @throws QuorateError `usage`.
 */
export async function chooseSshSigner(
  context: CommandContext,
  values: OptionValues<typeof sshSigningKeyOptions>,
  example: string,
  object: string,
): Promise<Signer> {
  const { key, as } = values;
  const withFile = async (name: string, file: string): Promise<Signer> => ({
    name,
    key: resolve(context.cwd, file),
    sshKeygen: withSshPassphrasePrompts(context, (await context.programs()).sshKeygen, { owner: name, object }),
  });
  if (key !== undefined && as !== undefined) return withFile(as, key);
  const keys = await openCustodianKeys(context, { ...values, quietsTerminal: false });
  const { identity } = keys;
  if (identity === undefined) {
    throw new QuorateError('usage', 'signing needs --key and --as on a machine without a custodian key', {
      hint: example,
    });
  }
  const name = as ?? identity.name;
  if (key !== undefined) return withFile(name, key);
  return {
    name,
    key: 'your custodian key',
    sshKeygen: {
      fingerprint: () => Promise.resolve(identity.ssh),
      sign: ({ namespace, bytes }) => keys.sign(namespace, bytes),
    },
  };
}
