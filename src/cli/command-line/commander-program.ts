import { Command as Program, Help, Option } from 'commander';
import {
  type Command,
  COMMON_OPTIONS,
  type CommandTableEntry,
  type ParsedArguments,
  type OptionSpec,
  formatOptionDescription,
} from '../command.ts';
import type { ProcessIo } from '../command-context.ts';

/** Callbacks invoked while commander parses a command line. */
interface ParserHooks {
  /** The stream for help that commander prints instead of an error. */
  readonly help: NodeJS.WriteStream;
  /** Called for each command or group name, before the following words are parsed. */
  readonly found: (name: string, entry: CommandTableEntry, subcommand: Program) => void;
  /** @param repeated the single-value options that were given different values. */
  readonly run: (command: Command, parsed: ParsedArguments, repeated: readonly string[]) => Promise<void>;
}

/** Builds the commander program for the command table. A command is loaded only when its name is parsed. */
export function buildCommanderProgram(
  table: Readonly<Record<string, CommandTableEntry>>,
  version: string,
  streams: Pick<ProcessIo, 'stdout'>,
  hooks: ParserHooks,
): Program {
  const program = new Program('quorate');
  program
    .description(
      'Key ceremonies, HSM seals, credentials and MPC shares for OpenBao and Vault.\n' +
        'Every command also takes --format table|json|yaml and --config FILE.',
    )
    .version(`quorate ${version}`, '-V, --version', 'print the version')
    // Options belong to the command name before them, or after -- to another program.
    .enablePositionalOptions()
    .exitOverride()
    .configureOutput({
      writeOut: (text) => void streams.stdout.write(text),
      writeErr: (text) => void hooks.help.write(text),
      getErrHelpWidth: () => (hooks.help.isTTY ? hooks.help.columns : 80),
      outputError: () => undefined,
    })
    .configureHelp({
      subcommandTerm: (subcommand) => subcommand.name(),
      // The first page lists the help command, so it omits --help.
      visibleOptions: (command) =>
        new Help().visibleOptions(command).filter(({ long }) => command !== program || long !== '--help'),
    })
    .commandsGroup('Other:')
    .helpCommand('help [command...]', 'Show help for a command');
  addCommonOptions(program);
  addSubcommands(program, table, hooks);
  return program;
}

function addSubcommands(parent: Program, table: Readonly<Record<string, CommandTableEntry>>, hooks: ParserHooks): void {
  for (const [name, { summary, group }] of Object.entries(table)) {
    const subcommand = parent.command(name).description(summary).commandsGroup('Commands:');
    if (group !== undefined) subcommand.helpGroup(`${group}:`);
  }
  parent.hook('preSubcommand', async (_, subcommand) => {
    const entry = table[subcommand.name()];
    if (entry === undefined) return;
    if (entry.commands !== undefined) addSubcommands(subcommand, entry.commands, hooks);
    if (entry.load !== undefined) configureCommand(subcommand, (await entry.load()).command, hooks);
    addCommonOptions(subcommand);
    hooks.found(subcommand.name(), entry, subcommand);
  });
}

function configureCommand(subcommand: Program, command: Command, hooks: ParserHooks): void {
  for (const { name, optional, variadic, description } of command.arguments ?? []) {
    const placeholder = variadic === true ? `${name}...` : name;
    subcommand.argument(optional === true ? `[${placeholder}]` : `<${placeholder}>`, description);
  }
  const repeated = new Set<string>();
  for (const [name, spec] of Object.entries(command.options)) {
    subcommand.addOption(buildOption(name, spec));
    let previousValue: unknown;
    subcommand.on(`option:${name}`, (value: unknown) => {
      if (spec.repeat !== true && previousValue !== undefined && previousValue !== value) repeated.add(name);
      previousValue = value;
    });
    if (spec.formerly !== undefined)
      subcommand.addOption(buildOption(spec.formerly, { ...spec, short: '' }).hideHelp());
  }
  const examples = command.examples.map((one) => `  $ ${one.command}\n      ${one.text}`);
  if (examples.length > 0) subcommand.addHelpText('after', `\nExamples:\n${examples.join('\n')}`);
  subcommand.action(() =>
    hooks.run(command, { args: subcommand.args, values: readOptionValues(subcommand, command) }, [...repeated]),
  );
}

/** Adds the common options, except those that the command defines itself. */
function addCommonOptions(subcommand: Program): void {
  for (const [name, spec] of Object.entries(COMMON_OPTIONS)) {
    if (!subcommand.options.some(({ long }) => long === `--${name}`))
      subcommand.addOption(buildOption(name, spec).hideHelp());
  }
}

function buildOption(name: string, spec: OptionSpec): Option {
  const short = (spec.short ?? '') === '' ? '' : `-${spec.short}, `;
  const option = new Option(
    `${short}--${name}${spec.value === undefined ? '' : ` <${spec.value}>`}`,
    formatOptionDescription(spec),
  );
  if (spec.choices !== undefined) option.choices([...spec.choices]);
  if (spec.repeat === true)
    option.argParser((value: string, previousValues?: readonly string[]) => [...(previousValues ?? []), value]);
  return option;
}

/** Returns option values by long name, as commands declare them, rather than in commander's camel case. */
function readOptionValues(subcommand: Program, command: Command): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (const option of subcommand.options) {
    const key = option.attributeName();
    // Common options may also precede the command name.
    for (let current: Program | null = subcommand; current !== null; current = current.parent) {
      const value: unknown = current.getOptionValue(key);
      if (value === undefined) continue;
      values[(option.long ?? '').replace(/^--/, '')] = value;
      break;
    }
  }
  for (const [name, { formerly }] of Object.entries(command.options)) {
    if (formerly === undefined || values[formerly] === undefined) continue;
    values[name] ??= values[formerly];
    Reflect.deleteProperty(values, formerly);
  }
  return values;
}
