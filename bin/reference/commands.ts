import { COMMANDS } from '../../src/main/command-table.ts';
import {
  type ArgumentSpec,
  type Command,
  type CommandTableEntry,
  type OptionSpec,
  formatOptionDescription,
} from '../../src/cli/command.ts';
import { EXIT } from '../../src/core/errors.ts';

/** A runnable command, as the manual page and the command reference describe it. */
export interface DocumentedCommand {
  /** Without `quorate`: `db exec`. */
  readonly name: string;
  readonly group: string;
  readonly summary: string;
  readonly command: Command;
}

export const EXIT_STATUSES: readonly (readonly [status: number, meaning: string])[] = [
  [EXIT.done, 'Success.'],
  [EXIT.usage, 'Usage error, or a file is missing or invalid; nothing was changed.'],
  [EXIT.refused, 'A server or program refused the request, or is unreachable.'],
  [EXIT.sealed, 'Sealed, or not ready.'],
  [EXIT.denied, 'Permission denied.'],
  [EXIT.unverified, 'A verification failed.'],
  [EXIT.bug, 'A bug in quorate.'],
  [125, 'quorate failed in exec or db exec, which otherwise exit with the status of the program.'],
  [EXIT.cancelled, 'Interrupted.'],
];

/** Loads every runnable command, in the order of `quorate help`. */
export async function loadAllCommands(
  table: Readonly<Record<string, CommandTableEntry>> = COMMANDS,
  parent?: Pick<DocumentedCommand, 'name' | 'group'>,
): Promise<readonly DocumentedCommand[]> {
  const loading = Object.entries(table).map(async ([key, { group = 'Other', summary, load, commands = {} }]) => {
    const position = parent === undefined ? { name: key, group } : { ...parent, name: `${parent.name} ${key}` };
    if (load === undefined) return loadAllCommands(commands, position);
    return [{ ...position, summary, command: (await load()).command }];
  });
  return (await Promise.all(loading)).flat();
}

export function formatArgument({ name, optional, variadic }: ArgumentSpec): string {
  const text = variadic === true ? `${name}...` : name;
  return optional === true ? `[${text}]` : text;
}

export function formatOptionNames(name: string, { short }: OptionSpec): string {
  return short === undefined ? `--${name}` : `-${short}, --${name}`;
}

export function describeOption(spec: OptionSpec): string {
  const description = formatOptionDescription(spec);
  return spec.choices === undefined ? description : `${description} (${spec.choices.join(', ')})`;
}
