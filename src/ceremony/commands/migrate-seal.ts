import { resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { readTextFile } from '../../core/files/files.ts';
import { defineCommand } from '../../cli/command.ts';
import { runCeremonyCommand, shareCeremonyOptions } from './ceremony-command.ts';

/** `quorate migrate-seal`: migrates the cluster to another seal, one peer at a time. */
export const command = defineCommand({
  arguments: [
    { name: 'SCRIPT', optional: true, description: 'a reviewed ceremony script; otherwise use --from and --to' },
  ],
  options: {
    'from': { value: 'TYPE', description: 'the current seal type, as shown by quorate status, such as shamir' },
    'to': { value: 'TYPE', description: 'the new seal type, as named in its stanza, such as quorate-kms' },
    'stanza': { value: 'FILE', description: 'the new seal stanza, printed for the operator; must contain no secrets' },
    'old-stanza': { value: 'FILE', description: 'the current seal stanza; must contain no secrets' },
    ...shareCeremonyOptions,
  },
  examples: [
    { command: 'quorate migrate-seal ceremonies/migrate-seal.yaml', text: 'from a reviewed script' },
    {
      command: 'quorate migrate-seal --from shamir --to quorate-kms --stanza seal.hcl',
      text: 'from a Shamir seal to auto-unseal with an HSM',
    },
    { command: 'quorate migrate-seal --from quorate-kms --to shamir', text: 'back to a Shamir seal' },
  ],
  async run(context, values, [file]) {
    const { from, to } = values;
    const hasFlags = [from, to, values.stanza, values['old-stanza']].some((one) => one !== undefined);
    if (file === undefined ? from === undefined || to === undefined : hasFlags) {
      throw new QuorateError('usage', 'migrate-seal needs either a ceremony script, or --from and --to', {
        hint: 'Recommended: run `quorate ceremony new migrate-seal` to create a script, then edit and review it.',
      });
    }
    const readStanza = async (name: 'stanza' | 'old-stanza'): Promise<Readonly<Record<string, string>>> => {
      const path = values[name];
      return path === undefined ? {} : { [name]: await readTextFile(resolve(context.cwd, path)) };
    };
    const stanzas = { ...(await readStanza('stanza')), ...(await readStanza('old-stanza')) };
    return runCeremonyCommand(context, 'migrate-seal', values, {
      file,
      flags: (cluster) => ({ title: `Seal migration of ${cluster}`, from, to, ...stanzas }),
    });
  },
});
