import { resolve } from 'node:path';
import { defineCommand } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { normalisePersonName } from '../../record/person-names.ts';
import { warnIfSwapEnabled } from '../../cli/terminal/memory-swap-warning.ts';
import { passphraseOptions } from '../cli/passphrase-options.ts';

/** `quorate ceremony join`: a custodian takes part from their own machine. */
export const command = defineCommand({
  arguments: [
    {
      name: 'INVITATION',
      optional: true,
      description: 'the ceremony invitation file, or the shared folder (default: paste the invitation)',
    },
  ],
  options: {
    'as': { value: 'NAME', description: 'your name in the custodian roster (default: the name listed for your key)' },
    'key': {
      value: 'FILE',
      description:
        'the SSH key that signs your responses (receipts): a private key, or the public key of one in ssh-agent (default: your custodian key)',
    },
    'share-file': {
      value: 'FILE',
      description: 'your share in a 0600 file or as a PGP message, if quorate has not stored it on this machine',
    },
    'ticket': {
      value: 'FILE',
      description: 'a ticket (Vault token) file from `quorate custodian ticket`, if the invitation has none for you',
    },
    'once': {
      description:
        'take part in one ceremony step, print a signed receipt for the administrator, and exit (default without a terminal)',
    },
    'share-fd': { value: 'N', description: 'read the share from a file descriptor; implies --once' },
    'words': {
      value: 'WORDS',
      description: 'the verification words that the administrator reads aloud; implies --once',
    },
    'accept-script': {
      value: 'HASH',
      description: 'accept the script with this hash, which is not among your reviewed scripts; implies --once',
    },
    'receipt': {
      value: 'FILE',
      description: 'write your signed receipt for this ceremony step to this file; implies --once',
    },
    'keep': { value: 'FILE', description: 'write your new share, encrypted to you, to this file; implies --once' },
    ...passphraseOptions,
  },
  examples: [
    {
      command: 'quorate ceremony join 2-collect-1f2e77ab.invitation',
      text: 'takes part until the ceremony ends; run it again to rejoin',
    },
    { command: 'quorate ceremony join /mnt/handover', text: 'waits for the ceremony invitation in a shared folder' },
    {
      command: 'quorate ceremony join 2-collect-1f2e77ab.invitation --key ~/.ssh/id_ed25519',
      text: 'takes part with your own gpg and SSH keys',
    },
  ],
  async run(context, values, [file]) {
    if (values['share-file'] !== undefined && values['share-fd'] !== undefined) {
      throw new QuorateError('usage', '--share-file and --share-fd cannot be used together');
    }
    await warnIfSwapEnabled(context);
    const { joinCeremony } = await import('./joining/join-ceremony.ts');
    const { parseShareSources } = await import('../cli/share-sources.ts');
    const toList = (text: string | undefined): readonly string[] => (text === undefined ? [] : [text]);
    const [source] = parseShareSources({
      'share-file': toList(values['share-file']),
      'share-fd': toList(values['share-fd']),
    });
    const toPath = (name: string | undefined): string | undefined => name && resolve(context.cwd, name);
    const { words, receipt, keep, 'accept-script': acceptScript } = values;
    const isScripted = [words, receipt, keep, acceptScript, values['share-fd']].some((value) => value !== undefined);
    await joinCeremony(context, {
      path: toPath(file),
      once: values.once === true || isScripted || context.output.format !== 'table' || !context.prompts.interactive,
      as: values.as && normalisePersonName(values.as),
      key: toPath(values.key),
      ticket: toPath(values.ticket),
      receipt: toPath(receipt),
      keep: toPath(keep),
      source,
      words,
      acceptScript,
      passphrase: values,
    });
    return undefined;
  },
});
