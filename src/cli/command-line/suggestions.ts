import type { CommandTableEntry } from '../command.ts';

/** Suggests the full names of subcommands that were typed without their group: `join` for `ceremony join`. */
export function suggestNestedCommands(
  table: Readonly<Record<string, CommandTableEntry>>,
  name: string,
): string | undefined {
  const find = (entries: Readonly<Record<string, CommandTableEntry>>, path: string): string[] =>
    Object.entries(entries).flatMap(([key, { commands = {} }]) => [
      ...(key === name ? [`${path} ${key}`] : []),
      ...find(commands, `${path} ${key}`),
    ]);
  const names = find(table, 'quorate');
  return names.length === 0 ? undefined : `Did you mean ${names.join(', or ')}?`;
}

/** Suggests `--format` for the switches `--json` and `--yaml` of other tools. */
export function suggestFormatOption(unknownOption: string): string | undefined {
  return ['--json', '--yaml'].includes(unknownOption) ? `Did you mean --format ${unknownOption.slice(2)}?` : undefined;
}
