import { defineCommand } from '../../cli/command.ts';
import { runRotationCommand, rotationOptions } from './rotation-flags.ts';

// Namespace seals use unseal shares, so they have no recovery key.
const { namespace: _, ...options } = rotationOptions;

/** `quorate rotate-recovery-key`: issues new recovery shares for an auto-unseal cluster. */
export const command = defineCommand({
  arguments: [
    { name: 'SCRIPT', optional: true, description: 'a reviewed ceremony script (default: generated from the options)' },
  ],
  options,
  examples: [
    { command: 'quorate rotate-recovery-key ceremonies/rotate-recovery-key.yaml', text: 'from a reviewed script' },
    {
      command:
        'quorate rotate-recovery-key --threshold 2 \\\n      --custodian Alice=alice.asc --custodian Bo=bo.asc --custodian Chris=chris.asc',
      text: 'generates the ceremony script from the options, and saves it in the record',
    },
  ],
  run: (context, values, [file]) => runRotationCommand(context, 'rotate-recovery-key', values, file),
});
