import { displayWidth, wrapLines } from '../../core/text-layout.ts';

/** inquirer prints `? ` before a message. */
const INDENT = '  ';
/** A terminal that does not know its size reports 0 columns. */
const MIN_COLUMNS = 40;
/** Kept on one line, so that the word to type is never separated from its instruction. */
const TYPED_CONFIRMATION = / (?=Type .+ to continue:$)/;

/** Wraps a prompt between words. inquirer breaks lines at the last column, even inside a word that must be typed. */
export function wrapPromptMessage(message: string, columns: number): string {
  const width = columns - INDENT.length - 1;
  if (!(columns >= MIN_COLUMNS) || message.includes('\n') || displayWidth(message) <= width) return message;
  return message
    .split(TYPED_CONFIRMATION)
    .flatMap((part) => wrapLines(part, width))
    .join(`\n${INDENT}`);
}
