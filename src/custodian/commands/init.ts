import * as v from 'valibot';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { assertNoCustodianIdentity } from '../store/identity.ts';
import { renderCeremonyScriptCustodianEntry } from '../store/custodian-yaml-entry.ts';
import { slugifyPersonName, personNameSchema } from '../../ceremony-protocol/scripts/common-fields.ts';
import { defineCommand } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { keyProtectionOptions, readAgeOptions, createCustodianKey } from './create-custodian-key.ts';

/** `quorate custodian init`: creates a custodian's keys without gpg, and writes the public file that scripts name. */
export const command = defineCommand({
  options: {
    name: { value: 'NAME', description: 'your name, as it will appear in ceremony scripts (default: prompt)' },
    output: { value: 'FILE', description: 'the new public key file (default: your-name.asc)' },
    ...keyProtectionOptions,
  },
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
    // Validate the options before the first prompt.
    readAgeOptions(context, values);
    const name = await readName(context, values.name);
    const output = values.output ?? `${slugifyPersonName(name)}.asc`;
    const created = await createCustodianKey(context, values, { name, output });
    const { entry, protection } = created;
    context.output.result(created, () => [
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
      `   Without it and your ${protection === 'passphrase' ? 'passphrase' : 'age identity'}, you cannot decrypt your shares.`,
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
