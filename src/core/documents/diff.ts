import { isDeepStrictEqual } from 'node:util';
import { areSameNetworks } from '../cidr.ts';

/** Above this table size, the diff lists every old line as removed and every new line as added. */
const MAX_DIFF_CELLS = 250_000;

/**
 * Returns the changed lines in order, prefixed with `- ` or `+ `, for the review of a policy. Uses the longest common
 * subsequence, so a moved line appears twice.
 */
export function diffLines(before: string, after: string): readonly string[] {
  const oldLines = splitLines(before);
  const newLines = splitLines(after);
  if (oldLines.length * newLines.length > MAX_DIFF_CELLS)
    return [...oldLines.map(formatRemovedLine), ...newLines.map(formatAddedLine)];
  const width = newLines.length + 1;
  const lcsLengths = new Uint16Array((oldLines.length + 1) * width);
  const lcsAt = (row: number, column: number): number => lcsLengths[row * width + column] ?? 0;
  for (let row = oldLines.length - 1; row >= 0; row -= 1) {
    for (let column = newLines.length - 1; column >= 0; column -= 1) {
      lcsLengths[row * width + column] =
        oldLines[row] === newLines[column]
          ? lcsAt(row + 1, column + 1) + 1
          : Math.max(lcsAt(row + 1, column), lcsAt(row, column + 1));
    }
  }
  const lines: string[] = [];
  let row = 0;
  let column = 0;
  while (row < oldLines.length || column < newLines.length) {
    if (row < oldLines.length && column < newLines.length && oldLines[row] === newLines[column]) {
      row += 1;
      column += 1;
    } else if (
      row < oldLines.length &&
      (column >= newLines.length || lcsAt(row + 1, column) >= lcsAt(row, column + 1))
    ) {
      lines.push(formatRemovedLine(oldLines[row] ?? ''));
      row += 1;
    } else {
      lines.push(formatAddedLine(newLines[column] ?? ''));
      column += 1;
    }
  }
  return lines;
}

function splitLines(text: string): string[] {
  return text.trimEnd() === '' ? [] : text.trimEnd().split(/\r?\n/);
}

const formatRemovedLine = (line: string): string => `- ${line}`;
const formatAddedLine = (line: string): string => `+ ${line}`;

/**
 * Reports whether the value read from the server matches the value written, allowing for normalisation: durations
 * become seconds, comma-separated lists become arrays, policy lists are sorted, and defaults may be filled in.
 */
export function valueMatchesReadBack(written: unknown, read: unknown): boolean {
  if (isDeepStrictEqual(written, read)) return true;
  if (isObject(written))
    return isObject(read) && Object.entries(written).every(([key, value]) => valueMatchesReadBack(value, read[key]));
  if (Array.isArray(written) || Array.isArray(read))
    return isDeepStrictEqual(toSortedList(written), toSortedList(read));
  if (typeof written === 'string' && typeof read === 'number') return parseSeconds(written) === read;
  // Go's duration format: `72h0m0s`.
  if (typeof read === 'string' && /^(?:(?:\d+h)?\d+m)?\d+s$/.test(read) && isPrimitive(written)) {
    return parseSeconds(String(written)) === parseSeconds(read);
  }
  if (isPrimitive(written) && isPrimitive(read)) return String(written).trim() === String(read).trim();
  return false;
}

/**
 * Like `valueMatchesReadBack`, but also allows for known field-specific normalisation (OpenBao 2.7.2, Vault
 * 1.14.0).
 * @param fields the whole object read from the server.
 */
export function fieldMatchesReadBack(
  key: string,
  written: unknown,
  fields: Readonly<Record<string, unknown>>,
): boolean {
  const read = fields[key];
  if (key.endsWith('_bound_cidrs')) return areSameNetworks(toSortedList(written), toSortedList(read));
  if (LOWERCASED_FIELDS.has(key))
    return valueMatchesReadBack(mapMembers(written, toLowerCase), mapMembers(read, toLowerCase));
  // A rate limit quota's path, which may differ by a trailing slash if it names a mount.
  if (key === 'path')
    return valueMatchesReadBack(mapMembers(written, trimTrailingSlash), mapMembers(read, trimTrailingSlash));
  const version = key === 'type' ? /^kv-v([12])$/.exec(String(written))?.[1] : undefined;
  if (version !== undefined) return read === 'kv' && valueMatchesReadBack({ version }, fields['options']);
  return valueMatchesReadBack(written, read);
}

/** Token role lists that the server converts to lower case. */
const LOWERCASED_FIELDS: ReadonlySet<string> = new Set([
  ...['allowed_policies', 'disallowed_policies', 'allowed_policies_glob', 'disallowed_policies_glob'],
  'allowed_entity_aliases',
]);

const trimTrailingSlash = (text: string): string => text.replace(/\/$/, '');

const toLowerCase = (text: string): string => text.toLowerCase();

/** Applies `change` to each member of an array or comma-separated string. Returns other values unchanged. */
function mapMembers(value: unknown, change: (text: string) => string): unknown {
  const list: unknown = typeof value === 'string' ? value.split(',') : value;
  return Array.isArray(list)
    ? list.map((one: unknown) => (isPrimitive(one) ? change(String(one).trim()) : one))
    : value;
}

/** Converts an array or comma-separated string to a sorted list. */
function toSortedList(value: unknown): readonly string[] {
  const list: readonly unknown[] = Array.isArray(value) ? value : String(value).split(',');
  return list.map((member) => (isPrimitive(member) ? String(member).trim() : JSON.stringify(member))).sort();
}

function isPrimitive(value: unknown): value is string | number | boolean {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
}

function parseSeconds(duration: string): number | undefined {
  const units: Record<string, number> = { s: 1, m: 60, h: 3600, d: 86_400 };
  const parts = [...duration.matchAll(/(\d+)([smhd]?)/g)];
  if (parts.map((part) => part[0]).join('') !== duration) return undefined;
  return parts.reduce(
    (sum, [, count, unit]) => sum + Number(count) * (units[unit === '' || unit === undefined ? 's' : unit] ?? 1),
    0,
  );
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
