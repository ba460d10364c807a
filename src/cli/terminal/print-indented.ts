import { wrapLines } from '../../core/text-layout.ts';
import type { CommandOutput } from './terminal.ts';

/** Prints a paragraph below a heading or prompt, wrapped to 80 columns. */
export function printIndented(output: Pick<CommandOutput, 'say'>, text: string): void {
  for (const line of wrapLines(text, 80, '  ')) output.say(line);
}
