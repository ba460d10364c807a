import { defineCommand } from '../../cli/command.ts';
import { ceremonyOptions, runCeremonyCommand } from './ceremony-command.ts';

/** `quorate rotate-keyring`: adds exactly one key term to the keyring. */
export const command = defineCommand({
  arguments: [{ name: 'SCRIPT', optional: true, description: 'a reviewed rotate-keyring script' }],
  options: ceremonyOptions,
  examples: [
    {
      command: 'quorate rotate-keyring --as "Erin Example"',
      text: 'shows the key term and auto-rotation settings, then rotates; --as lets you sign the ceremony record',
    },
    { command: 'quorate rotate-keyring ceremonies/rotate-keyring.yaml', text: 'from a reviewed script' },
  ],
  run: (context, values, [file]) =>
    runCeremonyCommand(context, 'rotate-keyring', values, {
      file,
      flags: (cluster) => ({ title: `New keyring term on ${cluster}` }),
    }),
});
