import { Command as Program, Option } from 'commander';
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
  readonly found: (name: string, entry: CommandTableEntry, verb: Program) => void;
  /** @param repeated the single-value options that were given different values. */
  readonly run: (command: Command, given: ParsedArguments, repeated: readonly string[]) => Promise<void>;
}

/** Builds the commander program for the command table. A command is loaded only when its name is parsed. */
export function buildCommanderProgram(
  table: Readonly<Record<string, CommandTableEntry>>,
  version: string,
  streams: Pick<ProcessIo, 'stdout'>,
  reader: ParserHooks,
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
      writeErr: (text) => void reader.help.write(text),
      getErrHelpWidth: () => (reader.help.isTTY ? reader.help.columns : 80),
      outputError: () => undefined,
    })
    .configureHelp({ subcommandTerm: (verb) => verb.name() })
    .commandsGroup('Other:')
    .helpCommand('help [command...]', 'Show help for a command');
  addCommonOptions(program);
  addSubcommands(program, table, reader);
  return program;
}

function addSubcommands(
  parent: Program,
  table: Readonly<Record<string, CommandTableEntry>>,
  reader: ParserHooks,
): void {
  for (const [name, { summary, group }] of Object.entries(table)) {
    const verb = parent.command(name).description(summary).commandsGroup('Commands:');
    if (group !== undefined) verb.helpGroup(`${group}:`);
  }
  parent.hook('preSubcommand', async (_, verb) => {
    const entry = table[verb.name()];
    if (entry === undefined) return;
    if (entry.commands !== undefined) addSubcommands(verb, entry.commands, reader);
    if (entry.load !== undefined) configureCommand(verb, (await entry.load()).command, reader);
    addCommonOptions(verb);
    reader.found(verb.name(), entry, verb);
  });
}

function configureCommand(verb: Program, command: Command, reader: ParserHooks): void {
  for (const { name, optional, variadic, description } of command.arguments ?? []) {
    const inner = variadic === true ? `${name}...` : name;
    verb.argument(optional === true ? `[${inner}]` : `<${inner}>`, description);
  }
  const repeated = new Set<string>();
  for (const [name, spec] of Object.entries(command.options)) {
    verb.addOption(buildOption(name, spec));
    let earlier: unknown;
    verb.on(`option:${name}`, (value: unknown) => {
      if (spec.repeat !== true && earlier !== undefined && earlier !== value) repeated.add(name);
      earlier = value;
    });
    if (spec.formerly !== undefined) verb.addOption(buildOption(spec.formerly, { ...spec, short: '' }).hideHelp());
  }
  const examples = command.examples.map((one) => `  $ ${one.command}\n      ${one.text}`);
  if (examples.length > 0) verb.addHelpText('after', `\nExamples:\n${examples.join('\n')}`);
  verb.action(() => reader.run(command, { args: verb.args, values: readOptionValues(verb, command) }, [...repeated]));
}

/** Adds the common options, except those that the command defines itself. */
function addCommonOptions(verb: Program): void {
  for (const [name, spec] of Object.entries(COMMON_OPTIONS)) {
    if (!verb.options.some(({ long }) => long === `--${name}`)) verb.addOption(buildOption(name, spec).hideHelp());
  }
}

function buildOption(name: string, spec: OptionSpec): Option {
  const short = (spec.short ?? '') === '' ? '' : `-${spec.short}, `;
  const option = new Option(
    `${short}--${name}${spec.value === undefined ? '' : ` <${spec.value}>`}`,
    formatOptionDescription(spec),
  );
  if (spec.choices !== undefined) option.choices([...spec.choices]);
  if (spec.repeat === true) option.argParser((value: string, before?: readonly string[]) => [...(before ?? []), value]);
  return option;
}

/** Returns option values by long name, as commands declare them, rather than in commander's camel case. */
function readOptionValues(verb: Program, command: Command): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (const option of verb.options) {
    const key = option.attributeName();
    // Common options may also precede the command name.
    for (let at: Program | null = verb; at !== null; at = at.parent) {
      const value: unknown = at.getOptionValue(key);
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
