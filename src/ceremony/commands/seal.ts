import { defineCommand } from '../../cli/command.ts';
import { runCeremonyCommand, shareCeremonyOptions } from './ceremony-command.ts';
import { warnAboutOptionsWithScript } from './script-options.ts';

/** `quorate seal`: checks that a quorum of shares is available to unseal again, then seals every peer. */
export const command = defineCommand({
  arguments: [{ name: 'SCRIPT', optional: true, description: 'a reviewed seal script' }],
  options: {
    ...shareCeremonyOptions,
    'without-quorum': {
      description: 'ask for a typed confirmation instead of checking that the custodians can unseal again',
    },
  },
  examples: [
    { command: 'quorate seal', text: "checks the custodians' shares without sending them, then seals every peer" },
    {
      command: 'quorate seal --without-quorum',
      text: 'in an emergency; the ceremony record notes that no shares were checked',
    },
    {
      command: 'quorate seal --accept idle --reason "intruder on peer 3"',
      text: 'overrides the check named "idle": seals even if a key operation is in progress, or a peer is unreachable',
    },
  ],
  run(context, values, [file]) {
    warnAboutOptionsWithScript(context, file, values, ['without-quorum']);
    return runCeremonyCommand(context, 'seal', values, {
      file,
      flags: (cluster) => ({ 'title': `Seal of ${cluster}`, 'without-quorum': values['without-quorum'] ?? false }),
    });
  },
});
