// Servers: none
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { openTerminal } from '../../support/terminal.ts';

const FILES = join(import.meta.dirname, '../../../src/core/files/files.ts');

it('takes no secret from a terminal, which would show it while it is typed', async () => {
  const read = `import(${JSON.stringify(FILES)}).then((m) => m.readSecretDescriptor(0)).catch((e) => console.log(e.code))`;
  const terminal = openTerminal(process.execPath, ['-e', read]);
  await terminal.waitFor('terminal-refused');
  expect((await terminal.exit).code).toBe(0);
});
