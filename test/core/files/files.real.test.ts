// Servers: none
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { openTerminal } from '../../support/terminal.ts';

const FILES = join(import.meta.dirname, '../../../src/core/files/files.ts');

it('takes no secret from a terminal, which would show it while it is typed', async () => {
  const read = `import(${JSON.stringify(FILES)}).then((m) => m.readSecretFromFd(0)).catch((e) => console.log(e.code))`;
  const terminal = openTerminal(process.execPath, ['-e', read]);
  await terminal.waitFor('terminal-refused');
  expect((await terminal.exit).code).toBe(0);
});

it('waits for a secret on a non-blocking pipe', async () => {
  // Accessing process.stdin makes the pipe non-blocking.
  const script = `const { readSecretFromFd } = await import(${JSON.stringify(FILES)});
    process.stdin.isTTY;
    const reading = readSecretFromFd(0);
    setTimeout(() => console.error('waiting'), 200);
    console.log((await reading).exposeText());`;
  const running = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script]);
  running.child.stderr?.once('data', () => running.child.stdin?.on('error', () => undefined).end('late\n'));
  expect((await running).stdout).toBe('late\n');
});
