import { resolve } from 'node:path';
import { EXIT, QuorateError } from '../../core/errors.ts';
import { defineCommand } from '../../cli/command.ts';

/** `quorate custodian verify`: checks that enough custodians of the previous generation have signed a roster. */
export const command = defineCommand({
  arguments: [{ name: 'ROSTER', description: 'the custodian roster to check' }],
  options: {
    'allowed-signers': { value: 'FILE', description: "your trusted SSH keys, in ssh-keygen's allowed signers format" },
    'before': {
      value: 'FILE',
      description: 'the custodian roster from before the last key rotation, which you already trust',
    },
  },
  examples: [
    {
      command: 'quorate custodian verify rosters/prod-eu.yaml --allowed-signers ~/allowed_signers',
      text: "checks a cluster's first custodian roster; exit 5 unless a threshold of its custodians signed it",
    },
    {
      command: 'quorate custodian verify new.yaml --before old.yaml --allowed-signers ~/allowed_signers',
      text: 'after a key rotation: checks that the previous custodians signed the new roster',
    },
  ],
  async run(context, values, [file]) {
    const allowed = values['allowed-signers'];
    if (file === undefined || allowed === undefined) {
      throw new QuorateError('usage', 'checking a custodian roster needs ROSTER and --allowed-signers', {
        hint: 'List keys that you received from their owners in an allowed signers file. The keys in the custodian roster itself cannot be trusted.',
      });
    }
    const [{ verifyRoster }, { loadRoster }, { sshKeygen }] = await Promise.all([
      import('../../ceremony-protocol/roster/signatures.ts'),
      import('../../ceremony-protocol/roster/roster.ts'),
      context.programs(),
    ]);
    const { cwd, output, signal } = context;
    const { roster, signed, needed, trusted, ...rest } = await verifyRoster(sshKeygen, resolve(cwd, file), {
      allowedSigners: resolve(cwd, allowed),
      ...(values.before === undefined ? {} : { before: await loadRoster(resolve(cwd, values.before)) }),
      signal,
    });
    const { cluster, generation } = roster;
    output.result({ cluster, generation, trusted, signed, needed, void: rest.void }, () => [
      `generation ${generation} of ${cluster}: ${trusted ? output.paint.good('trusted') : output.paint.bad('NOT trusted')}`,
      `  signed by ${signed.join(', ') || 'nobody'} (${needed} needed)`,
      ...rest.void.map((name) => `  invalid signature: ${name}`),
    ]);
    return trusted ? EXIT.done : EXIT.unverified;
  },
});
