import { relative } from 'node:path';
import { quoteShellArgument, wrapShellCommandLines } from './format-shell-command.ts';
import type { ScenarioResult } from './run-scenario.ts';
import { BIN_FOLDER } from './shell.ts';

const LABEL_COLUMNS = 12;

interface Summary {
  /** The outcome, if all checks passed. */
  readonly success: string;
  /** A plural noun, such as "clusters". */
  readonly servers: string;
  /** The scenario's own results, by label. */
  readonly rows: Readonly<Record<string, string>>;
}

/** Renders the result of a scenario as text. */
export function renderScenarioSummary(result: ScenarioResult, elapsedMs: number, summary: Summary): string[] {
  const { directory, log, verified, kept } = result;
  const { success, servers } = summary;
  const rows = {
    folder: directory,
    ...summary.rows,
    output: `${relative(directory, log)} has the output of every command`,
  };
  return [
    '',
    `REHEARSAL completed in ${Math.round(elapsedMs / 1000)} s: ${verified ? success : 'VERIFICATION FAILED'}`,
    '',
    ...Object.entries(rows).map(([label, value]) => `  ${label.padEnd(LABEL_COLUMNS)}${value}`),
    '',
    ...(kept
      ? renderNextCommands(result, servers)
      : [`  The ${servers} are stopped. Delete the folder when you no longer need it.`]),
  ];
}

/** Renders the suggestions for a kept rehearsal as a shell script. */
function renderNextCommands({ directory, next }: ScenarioResult, servers: string): string[] {
  const folder = quoteShellArgument(directory);
  const groups = [
    { title: `The ${servers} are running`, commands: [`cd ${folder}`, `export PATH="$PWD/${BIN_FOLDER}:$PATH"`] },
    ...next,
    { title: `Stop the ${servers}, and delete the files`, commands: [`quorate rehearse --stop ${folder}`] },
  ];
  return groups.flatMap(({ title, commands }) => [
    `  # ${title}`,
    ...commands.flatMap((command) => wrapShellCommandLines(command, '  ', '      ')),
  ]);
}
