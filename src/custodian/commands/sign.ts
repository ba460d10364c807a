import { relative, resolve } from 'node:path';
import { loadRoster } from '../../ceremony-protocol/roster/roster.ts';
import { signRoster } from '../../ceremony-protocol/roster/signatures.ts';
import { defineCommand } from '../../cli/command.ts';
import { chooseSshSigner, sshSigningKeyOptions } from '../cli/ssh-signing-key-options.ts';

/**
 * `quorate custodian sign`: signs a roster as a custodian of the previous generation (or of the first roster itself).
 */
export const command = defineCommand({
  arguments: [{ name: 'ROSTER', description: 'the reviewed roster' }],
  options: sshSigningKeyOptions,
  examples: [
    { command: 'quorate custodian sign rosters/prod-eu.yaml', text: 'signs the roster with your custodian key' },
    {
      command: 'quorate custodian sign rosters/prod-eu.yaml --key ~/.ssh/id_ed25519.pub --as "Alice Example"',
      text: 'writes a signature file beside the custodian roster; commit both',
    },
  ],
  async run(context, values, [file = '']) {
    const example = 'quorate custodian sign ROSTER --key ~/.ssh/id_ed25519 --as "Alice Example"';
    const { name, key, sshKeygen } = await chooseSshSigner(context, values, example, 'the roster');
    const path = resolve(context.cwd, file);
    const { generation, cluster } = await loadRoster(path);
    const { signal } = context;
    const signature = await signRoster(sshKeygen, path, { who: name, key, signal });
    context.output.result({ roster: path, cluster, generation, signature }, () => [
      `${name} signed generation ${generation} of ${cluster}: ${relative(context.cwd, signature)}`,
    ]);
    return undefined;
  },
});
