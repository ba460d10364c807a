import { quoteWord, wrapCommand } from './command-line.ts';
import { BIN_FOLDER } from './shell.ts';

export interface NextCommands {
  readonly title: string;
  /** For one shell in the rehearsal's folder, in this order. */
  readonly commands: readonly string[];
}

/** Renders the suggestions for a kept rehearsal as a shell script. `servers` is a plural noun, such as "clusters". */
export function renderNextCommands(directory: string, next: readonly NextCommands[], servers: string): string[] {
  const folder = quoteWord(directory);
  const groups = [
    { title: `The ${servers} are running`, commands: [`cd ${folder}`, `export PATH="$PWD/${BIN_FOLDER}:$PATH"`] },
    ...next,
    { title: `Stop the ${servers}, and delete the files`, commands: [`quorate rehearse --stop ${folder}`] },
  ];
  return groups.flatMap(({ title, commands }) => [
    `  # ${title}`,
    ...commands.flatMap((command) => wrapCommand(command, '  ', '      ')),
  ]);
}
