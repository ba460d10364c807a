// Servers: none
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openTerminal, type TestTerminal } from '../../support/terminal.ts';

const WITHDRAW = join(import.meta.dirname, '../../support/programs/withdraw-prompt.ts');

describe.each([
  { kind: 'confirm', typed: 'ye', shown: '(y/N) ye' },
  { kind: 'choose', typed: '\x1b[B', shown: /[>❯] pear/ },
  { kind: 'secret', typed: 'half', shown: '****' },
])('a $kind prompt with a signal', ({ kind, typed, shown }) => {
  async function openHalfAnswered(): Promise<TestTerminal> {
    const terminal = openTerminal(process.execPath, [WITHDRAW, kind], { columns: 80, rows: 24 });
    await terminal.waitFor('ending here');
    terminal.type(typed);
    await terminal.waitFor(shown);
    return terminal;
  }

  it('is erased with its input when the signal aborts', async () => {
    const terminal = await openHalfAnswered();
    terminal.kill('SIGUSR2');
    expect(await terminal.waitFor('Second question')).toBe('before\nwithdrawn, raw mode off\n? Second question');
    terminal.enter('next');
    await terminal.waitFor('got [next]');
    expect((await terminal.exit).code).toBe(0);
  });

  it('stays on the screen when it is answered', async () => {
    const terminal = await openHalfAnswered();
    terminal.press('enter');
    expect(await terminal.waitFor('Second question')).toMatch(/First question[^]*answered, raw mode off/);
  });
});
