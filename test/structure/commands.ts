import { COMMANDS } from '../../src/main/command-table.ts';
import type { CommandTableEntry } from '../../src/cli/command.ts';

/** What the first words name, as deep as the groups go, and the words after them. */
export function entryOf(
  [first = '', ...rest]: readonly string[],
  table: Readonly<Record<string, CommandTableEntry>> = COMMANDS,
): { readonly entry: CommandTableEntry; readonly rest: readonly string[] } | undefined {
  const entry = Object.hasOwn(table, first) ? table[first] : undefined;
  if (entry?.commands === undefined || rest.length === 0) return entry && { entry, rest };
  return entryOf(rest, entry.commands);
}
