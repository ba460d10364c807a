import { expect, it } from 'vitest';
import { createTerminalParticipantPrompts } from '../../../src/ceremony/cli/terminal-participant-prompts.ts';
import type { CommandContext } from '../../../src/cli/command-context.ts';
import type { ExternalPrograms } from '../../../src/core/programs/external-programs.ts';

it('breaks long lines for people, and none that they copy', () => {
  const said: string[] = [];
  const context = {
    prompts: { quiet: () => undefined },
    output: { say: (line: string) => said.push(line) },
  } as unknown as CommandContext;
  const room = createTerminalParticipantPrompts(context, { gpg: {} } as unknown as ExternalPrograms);
  const line = `    # ${'a comment of a stanza '.repeat(5)}`;
  room.say(line);
  expect(said.length).toBeGreaterThan(1);
  said.length = 0;
  room.say(line, { asIs: true });
  expect(said).toEqual([line]);
});
