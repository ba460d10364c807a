import { defineCommand } from '../../cli/command.ts';
import { conductShort, quorumOptions } from './short-ceremony.ts';

/** `quorate seal`: every peer, once an unseal quorum is seen to be at hand. */
export const command = defineCommand({
  arguments: [{ name: 'SCRIPT', optional: true, description: 'a reviewed seal script' }],
  options: {
    ...quorumOptions,
    'without-quorum': {
      description: 'seal without checking that custodians can unseal again; asks for a typed confirmation',
    },
  },
  examples: [
    { command: 'quorate seal', text: "checks the custodians' shares without sending them, then seals every peer" },
    { command: 'quorate seal --without-quorum', text: 'in an emergency; the record notes that no shares were checked' },
    {
      command: 'quorate seal --accept idle --reason "intruder on peer 3"',
      text: 'even if an operation is in progress on a peer, or a peer is unreachable',
    },
  ],
  run: (context, values, [file]) =>
    conductShort(context, 'seal', values, {
      file,
      flags: (cluster) => ({ 'title': `Seal of ${cluster}`, 'without-quorum': values['without-quorum'] ?? false }),
    }),
});
