import { defineCommand } from '../../cli/command.ts';
import { runCeremonyCommand, shareCeremonyOptions } from './ceremony-command.ts';

/** `quorate drill`: tests the custodians' shares on the cluster, and changes nothing. */
export const command = defineCommand({
  arguments: [{ name: 'SCRIPT', optional: true, description: 'a reviewed drill script' }],
  options: shareCeremonyOptions,
  examples: [
    {
      command: 'quorate drill',
      text: 'tests the share of every custodian who is present, at least a threshold; the custodian roster records who was verified',
    },
    { command: 'quorate drill ceremonies/drill.yaml', text: 'from a reviewed script' },
  ],
  run: (context, values, [file]) =>
    runCeremonyCommand(context, 'drill', values, {
      file,
      flags: (cluster) => ({ title: `Share drill of ${cluster}` }),
    }),
});
