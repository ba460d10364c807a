// Servers: none
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LAUNCHER, quorate } from '../../support/quorate.ts';
import { openTerminal } from '../../support/terminal.ts';

const SHELLS = {
  bash: ['--norc', '--noprofile', '-i'],
  zsh: ['-f', '-i'],
  fish: ['--no-config', '-i'],
} as const;

let folder: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-completion-'));
  await writeFile(join(folder, 'my file (1).yaml'), '');
});

afterAll(() => rm(folder, { recursive: true, force: true }));

// bash is on every machine that runs these tests; the others are asked where they are.
describe.each(Object.entries(SHELLS))('completion in %s', (shell, args) => {
  it.runIf(existsSync(`/usr/bin/${shell}`))('offers names, values and files, sourced twice', async () => {
    const { stdout } = await quorate(['completion', shell], { cwd: folder, env: { BAO_FORMAT: 'json' } });
    const script = join(folder, `quorate.${shell}`);
    await writeFile(script, stdout);
    const env = { PATH: `${join(LAUNCHER, '..')}:${process.env['PATH'] ?? ''}`, QUORATE_NODE: process.execPath };
    const terminal = openTerminal(`/usr/bin/${shell}`, args, { cwd: folder, env });
    terminal.enter(`. ${script}; . ${script}; echo so''urced`);
    await terminal.waitFor('sourced');
    for (const [typed, completed] of [
      ['quorate rotate-root', 'quorate rotate-root-key '],
      ['quorate rehearse --seal=pk', 'quorate rehearse --seal=pkcs11 '],
      ['quorate ceremony check my', 'quorate ceremony check my\\ file\\ \\(1\\).yaml'],
      ['quorate --config=my', 'quorate --config=my\\ file\\ \\(1\\).yaml'],
      ['quorate ceremony check "my f', 'quorate ceremony check "my file (1).yaml"'],
      // What is typed is never run.
      ['quorate $(touch run) unse', 'quorate $(touch run) unseal'],
    ] as const) {
      terminal.type(`${typed}\t`);
      await terminal.waitFor(completed.trimEnd());
      terminal.press('ctrl-u');
    }
    expect(terminal.screen()).not.toMatch(/readonly|not found/);
    expect(existsSync(join(folder, 'run'))).toBe(false);
  });
});
