import { wrapWithHangingIndent } from '../../../core/text-layout.ts';
import { defineCommand } from '../../../cli/command.ts';

/** `quorate ceremony list`: lists the kinds of ceremony. */
export const command = defineCommand({
  options: {},
  examples: [{ command: 'quorate ceremony list', text: 'lists the kinds of ceremony' }],
  async run({ output }) {
    const { listCeremonyKinds } = await import('../../engine/ceremony-kind-registry.ts');
    const kinds = listCeremonyKinds();
    const width = Math.max(...kinds.map(({ name }) => name.length)) + 3;
    output.result(kinds, () =>
      kinds.flatMap(({ name, summary }) => wrapWithHangingIndent(name.padEnd(width), summary)),
    );
    return undefined;
  },
});
