const MAX_LINE_COLUMNS = 80;
const CONTINUATION = ' \\';

/** A shell word: a space between single quotes does not end it. */
const WORD = String.raw`(?:'[^']*'|\\.|[^\s'])+`;
/** A word, or words that read better on one line: a program after `--` with its file, or an option with its value. */
const UNIT = new RegExp(String.raw`-- ${WORD} ${WORD}|--[a-z-]+ (?![-|&])${WORD}|${WORD}`, 'g');

/** Quotes a value for a POSIX shell, if it needs that. */
export function quoteShellArgument(value: string): string {
  return /^[\w@%+=:,./-]+$/.test(value) ? value : `'${value.replaceAll("'", String.raw`'\''`)}'`;
}

/** Breaks a command into lines that fit a terminal, and that a shell reads as the same command. */
export function wrapShellCommandLines(command: string, prefix: string, indent: string): string[] {
  const [first = '', ...units] = command.match(UNIT) ?? [];
  const lines: string[] = [];
  let line = `${prefix}${first}`;
  for (const unit of units) {
    if (unit === '|' || `${line} ${unit}${CONTINUATION}`.length > MAX_LINE_COLUMNS) {
      lines.push(`${line}${CONTINUATION}`);
      line = `${indent}${unit}`;
    } else {
      line = `${line} ${unit}`;
    }
  }
  return [...lines, line];
}
