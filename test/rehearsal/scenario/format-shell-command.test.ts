import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { quoteShellArgument, wrapShellCommandLines } from '../../../src/rehearsal/scenario/format-shell-command.ts';

const runInShell = (script: string): string => execFileSync('/bin/sh', ['-c', script], { encoding: 'utf8' });

it('wraps a command at 80 columns without changing it for the shell', () => {
  const path = "/a folder/Zoë's $HOME  *";
  const options = Array.from({ length: 6 }, (_, index) => `--option-name value-${index} ${quoteShellArgument(path)}`);
  const command = `printf '%s\\n' ${options.join(' ')} | sort`;
  const lines = wrapShellCommandLines(command, '  ', '      ');
  expect(lines.length).toBeGreaterThan(3);
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
  expect(runInShell(lines.join('\n'))).toBe(runInShell(command));
  expect(runInShell(command).split('\n')).toContain(path);
});

it('keeps an option with its value, and starts a line at a pipe', () => {
  expect(wrapShellCommandLines(`${'x'.repeat(66)} --node north --yes | cat`, '$ ', '  ')).toEqual([
    `$ ${'x'.repeat(66)} \\`,
    '  --node north --yes \\',
    '  | cat',
  ]);
});
