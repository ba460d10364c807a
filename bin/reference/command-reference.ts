import { COMMON_OPTIONS, type OptionSpec } from '../../src/cli/command.ts';
import {
  describeOption,
  type DocumentedCommand,
  formatArgument,
  formatOptionNames,
  loadAllCommands,
} from './commands.ts';

/** Renders docs/commands.md from the command table. */
export async function renderCommandReference(): Promise<string> {
  const commands = await loadAllCommands();
  const groups = [...new Set(commands.map(({ group }) => group))].map((title) => ({
    title,
    members: commands.filter(({ group }) => group === title),
  }));
  const blocks = [
    '# Command reference',
    '<!-- Generated from the command table by `npm run docs`. Do not edit. -->',
    '`quorate help COMMAND` prints the same text. See also [Exit statuses and error codes](exit-codes.md).',
    groups.map(({ title, members }) => `- **${title}:** ${members.map(renderLink).join(', ')}`).join('\n'),
    'Every command takes these options:',
    renderTable(Object.entries(COMMON_OPTIONS).map(toOptionRow)),
    ...groups.flatMap(({ title, members }) => [`## ${title}`, ...members.flatMap(renderCommand)]),
  ];
  return `${blocks.join('\n\n')}\n`;
}

const renderLink = ({ name }: DocumentedCommand): string => `[${name}](#${name.replaceAll(' ', '-')})`;

function renderCommand({ name, summary, command }: DocumentedCommand): readonly string[] {
  const positional = command.arguments ?? [];
  const rows = [
    ...positional.map((argument): Row => [formatArgument(argument), argument.description]),
    ...Object.entries(command.options).map(toOptionRow),
  ];
  const examples = command.examples.map((example) => `# ${example.text}\n${example.command}`);
  return [
    `### ${name}`,
    `${summary}.`,
    `\`\`\`text\n${['quorate', name, '[options]', ...positional.map(formatArgument)].join(' ')}\n\`\`\``,
    ...(rows.length === 0 ? [] : [renderTable(rows)]),
    `\`\`\`sh\n${examples.join('\n')}\n\`\`\``,
  ];
}

type Row = readonly [syntax: string, description: string];

function toOptionRow([name, spec]: readonly [string, OptionSpec]): Row {
  const syntax = [formatOptionNames(name, spec), spec.value ?? ''].join(' ').trim();
  return [syntax, describeOption(spec)];
}

function renderTable(rows: readonly Row[]): string {
  const escapeProse = (text: string): string =>
    text.replaceAll(/`[^`]*`|[*<]/g, (match) => (match.length === 1 ? `\\${match}` : match));
  const lines = rows.map(([syntax, description]) =>
    [`\`${syntax}\``, escapeProse(description)].map((cell) => cell.replaceAll('|', '\\|')).join(' | '),
  );
  return ['argument or option | description', '--- | ---', ...lines].map((line) => `| ${line} |`).join('\n');
}
