import { defineCommand } from '../../cli/command.ts';
import { runRotationCommand, rotationOptions } from './rotation-flags.ts';

/** `quorate rotate-root-key`: issues new unseal shares, which are verified before they take effect. */
export const command = defineCommand({
  arguments: [
    { name: 'SCRIPT', optional: true, description: 'a reviewed ceremony script (default: generated from the options)' },
  ],
  options: {
    ...rotationOptions,
    'auto-unseal': {
      description: 'for auto-unseal: recovery key shares authorise the rotation, and no shares are issued',
    },
  },
  examples: [
    { command: 'quorate rotate-root-key ceremonies/rotate-root-key.yaml', text: 'from a reviewed script' },
    {
      command:
        'quorate rotate-root-key --threshold 2 \\\n      --custodian Alice=alice.asc --custodian Bo=bo.asc --custodian Chris=chris.asc',
      text: 'generates the ceremony script from the options, and saves it in the record',
    },
    {
      command: 'quorate rotate-root-key --auto-unseal',
      text: 'for an auto-unseal cluster; a restart verifies the new root key',
    },
  ],
  run: (context, values, [file]) => runRotationCommand(context, 'rotate-root-key', values, file),
});
