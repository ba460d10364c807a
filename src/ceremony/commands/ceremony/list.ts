import { hangingLines } from '../../../core/layout.ts';
import { defineCommand } from '../../../cli/command.ts';

/** `quorate ceremony list`: the kinds of ceremony. */
export const command = defineCommand({
  options: {},
  examples: [{ command: 'quorate ceremony list', text: 'lists the kinds of ceremony' }],
  async run({ output }) {
    const { kindSummaries } = await import('../../kinds.ts');
    const kinds = kindSummaries();
    const width = Math.max(...kinds.map(({ name }) => name.length)) + 3;
    output.result(kinds, () => kinds.flatMap(({ name, summary }) => hangingLines(name.padEnd(width), summary)));
    return undefined;
  },
});
