import { relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';

const GAP = '   ';

/**
 * Lines of a borderless table, columns padded to their widest cell, for results and talk alike.
 * Widths count visible characters, so cells may carry colours. The header is optional.
 */
export function formatTable(rows: readonly (readonly string[])[], header?: readonly string[]): string[] {
  const all = header === undefined ? rows : [header, ...rows];
  const widths: number[] = [];
  for (const row of all) {
    for (const [column, cell] of row.entries()) widths[column] = Math.max(widths[column] ?? 0, displayWidth(cell));
  }
  return all.map((row) =>
    row
      .map((cell, column) => cell + ' '.repeat((widths[column] ?? 0) - displayWidth(cell)))
      .join(GAP)
      .trimEnd(),
  );
}

/**
 * `formatTable` where they fit into `width`. Else each row is a paragraph, with a line for each cell that is not empty, behind
 * the name of its column.
 */
export function formatTableToWidth(
  rows: readonly (readonly string[])[],
  header: readonly string[],
  width: number,
): string[] {
  const table = formatTable(rows, header);
  if (table.every((line) => displayWidth(line) <= width)) return table;
  const longest = Math.max(...header.map(displayWidth));
  return rows.flatMap((row, index) => [
    ...(index === 0 ? [] : ['']),
    ...row.flatMap((cell, column) => (cell === '' ? [] : [`${(header[column] ?? '').padEnd(longest)}${GAP}${cell}`])),
  ]);
}

/** A time of RFC 3339 in UTC as people read it: `2027-01-12 09:00`. */
export const formatUtcMinute = (time: string): string => time.slice(0, 16).replace('T', ' ');

/** Breaks `text` at blanks into lines of at most `width` characters, each after `indent`. */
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

/** Text that begins behind `lead`, which may carry colours, and goes on below where it began. */
export function wrapWithHangingIndent(lead: string, text: string): string[] {
  const indent = ' '.repeat(displayWidth(lead));
  const [first = '', ...rest] = wrapLines(text, 80, indent);
  return [`${lead}${first.trimStart()}`, ...rest];
}

/** `1 lease`, `2 leases`. */
export function formatCount(number: number, one: string, many: string): string {
  return `${number} ${number === 1 ? one : many}`;
}

/** A path as a person in folder `cwd` would write it: relative to it when it lies inside, else as it is. */
export function formatRelativePath(cwd: string, path: string): string {
  const near = relative(cwd, path);
  return near === '' || near.startsWith('..') ? path : near;
}

/** East Asian letters, which terminals show twice as wide as others. */
const WIDE = /[\p{Script=Han}\p{Script=Hiragana}\p{Script=Katakana}\p{Script=Hangul}\uff01-\uff60]/gu;

/** Columns of a terminal. Marks stand above, below or within the letter before them. */
export function displayWidth(cell: string): number {
  const letters = stripVTControlCharacters(cell)
    .normalize('NFC')
    .replaceAll(/[\p{M}\p{Cf}]/gu, '');
  return [...letters].length + (letters.match(WIDE)?.length ?? 0);
}
