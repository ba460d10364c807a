import { relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';

const GAP = '   ';

/**
 * Formats a borderless table with an optional header, padding each column to its widest cell. Widths count visible
 * characters, so cells may contain colour codes.
 */
export function formatTable(rows: readonly (readonly string[])[], header?: readonly string[], gap = GAP): string[] {
  const allRows = header === undefined ? rows : [header, ...rows];
  const widths: number[] = [];
  for (const row of allRows) {
    for (const [column, cell] of row.entries()) widths[column] = Math.max(widths[column] ?? 0, displayWidth(cell));
  }
  return allRows.map((row) =>
    row
      .map((cell, column) => cell + ' '.repeat((widths[column] ?? 0) - displayWidth(cell)))
      .join(gap)
      .trimEnd(),
  );
}

/**
 * Like `formatTable`, if the table fits in `width`. Otherwise formats each row as a paragraph, with one line per
 * non-empty cell after its column name.
 */
export function formatTableToWidth(
  rows: readonly (readonly string[])[],
  header: readonly string[],
  width: number,
): string[] {
  const table = formatTable(rows, header);
  if (table.every((line) => displayWidth(line) <= width)) return table;
  const labelWidth = Math.max(...header.map(displayWidth));
  return rows.flatMap((row, index) => [
    ...(index === 0 ? [] : ['']),
    ...row.flatMap((cell, column) =>
      cell === '' ? [] : [`${(header[column] ?? '').padEnd(labelWidth)}${GAP}${cell}`],
    ),
  ]);
}

/** Formats an RFC 3339 UTC time for display: `2027-01-12 09:00`. */
export const formatUtcMinute = (time: string): string => time.slice(0, 16).replace('T', ' ');

/** Wraps `text` at whitespace into lines of at most `width` characters, each prefixed with `indent`. */
export function wrapLines(text: string, width = 80, indent = ''): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(/\s+/)) {
    if (line !== '' && indent.length + line.length + 1 + word.length > width) {
      lines.push(indent + line);
      line = word;
    } else {
      line = line === '' ? word : `${line} ${word}`;
    }
  }
  if (line !== '') lines.push(indent + line);
  return lines;
}

/** Wraps text after `prefix`, which may contain colour codes, and aligns the following lines with the text's start. */
export function wrapWithHangingIndent(prefix: string, text: string): string[] {
  const indent = ' '.repeat(displayWidth(prefix));
  const [first = '', ...rest] = wrapLines(text, 80, indent);
  return [`${prefix}${first.trimStart()}`, ...rest];
}

/** Formats a count with its noun: `1 lease`, `2 leases`. */
export function formatCount(number: number, singular: string, plural: string): string {
  return `${number} ${number === 1 ? singular : plural}`;
}

/** Returns `path` relative to `cwd` if it is inside that folder, otherwise unchanged. */
export function formatRelativePath(cwd: string, path: string): string {
  const relativePath = relative(cwd, path);
  return relativePath === '' || relativePath.startsWith('..') ? path : relativePath;
}

/** Returns the width in terminal columns. Combining marks have no width, and East Asian characters are double. */
export function displayWidth(cell: string): number {
  const letters = stripVTControlCharacters(cell)
    .normalize('NFC')
    .replaceAll(/[\p{M}\p{Cf}]/gu, '');
  const wide = /[\p{Script=Han}\p{Script=Hiragana}\p{Script=Katakana}\p{Script=Hangul}\uff01-\uff60]/gu;
  return [...letters].length + (letters.match(wide)?.length ?? 0);
}
