import { PROGRAM } from './quorate.ts';
import { openTerminal, type TestTerminal } from './terminal.ts';

/** `quorate ARGS` at a terminal of the usual width, so high that nothing scrolls off. */
export function typeQuorate(
  args: readonly string[],
  options: { readonly cwd: string; readonly env?: Readonly<Record<string, string>> },
): TestTerminal {
  return openTerminal(process.execPath, [...PROGRAM, ...args], { ...options, columns: 80, rows: 300 });
}

/** A question that waits for its answer; those that have theirs begin with a tick. */
export const asks = (question: string): RegExp => new RegExp(`^\\? ${question}`, 'm');

/** Chooses the custodian who is so many lines down, and types their share. */
export async function typeShare(terminal: TestTerminal, which: string, share: string, down = 0): Promise<void> {
  await terminal.waitFor(asks(`Share ${which}: who submits it\\?`));
  for (let line = 0; line < down; line += 1) terminal.press('down');
  terminal.press('enter');
  await terminal.waitFor(asks('.*\\(hidden'));
  terminal.enter(share);
}

/** Declines a drill's offer to test a share beyond the threshold. */
export async function finishDrill(terminal: TestTerminal): Promise<void> {
  await terminal.waitFor(asks('Another share to test'));
  terminal.press('enter');
}
