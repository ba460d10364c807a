import { CommanderError } from 'commander';
import { omitUndefined } from '../core/omit-undefined.ts';
import { type Command, COMMON_OPTIONS, type CommandTableEntry, type ParsedArguments } from './command.ts';
import { buildCommanderProgram } from './command-line/commander-program.ts';
import { waitForPipedSecretInputs } from './command-line/wait-for-piped-secrets.ts';
import { assertNoSecretArguments, buildSecretArgumentWarning } from './command-line/secret-arguments.ts';
import { createContext, type ProcessIo } from './command-context.ts';
import { version } from '../core/package-info.ts';
import { EXIT, QuorateError } from '../core/errors.ts';
import type { OutputFormat } from './terminal/terminal.ts';
import { resetVaultOrBaoDetection } from '../vault/cluster/detect-vault-or-bao-cli.ts';
import { suggestFormatOption, suggestNestedCommands } from './command-line/suggestions.ts';

/** `-help` is the form that the `bao` and `vault` CLIs use. */
const HELP_FLAGS = new Set(['--help', '-h', '-help']);

/**
 * Parses `argv` with commander and runs the command. Only that command's module is loaded.
 * @throws QuorateError `usage`; whatever the command throws.
 */
export async function runCommandLine(
  table: Readonly<Record<string, CommandTableEntry>>,
  argv: readonly string[],
  streams: ProcessIo,
): Promise<number> {
  resetVaultOrBaoDetection(streams.env);
  const end = argv.indexOf('--');
  const own = end === -1 ? argv : argv.slice(0, end);
  // The words after -- are another program and its arguments.
  const others = end === -1 ? [] : argv.slice(end);
  const asksForHelp = own[0] === 'help' || own.some((word) => HELP_FLAGS.has(word));
  const words = asksForHelp
    ? own.filter((word, index) => !HELP_FLAGS.has(word) && (index > 0 || word !== 'help'))
    : argv;
  if (!asksForHelp && streams.stderr.isTTY) await waitForPipedSecretInputs(own, streams.cwd);

  const path: string[] = [];
  let failure: number | undefined;
  let exit: number = EXIT.done;
  const valueTypes = new Map<string, string>();
  const warnOfSecrets = (given: readonly string[]): void => {
    const warning = buildSecretArgumentWarning(given, valueTypes);
    if (warning !== '') streams.stderr.write(warning);
  };
  const progress = { isParsed: false };
  const program = buildCommanderProgram(table, version, streams, {
    get help() {
      return asksForHelp ? streams.stdout : streams.stderr;
    },
    found: (name, entry, verb) => {
      path.push(name);
      failure = entry.failure;
      for (const { long = '', flags } of verb.options) valueTypes.set(long, /<(.+)>/.exec(flags)?.[1] ?? '');
      if (asksForHelp && entry.load !== undefined) verb.help();
      const mistaken = asksForHelp ? undefined : findSingleDashError(own);
      if (mistaken !== undefined) throw mistaken;
    },
    run: async (command, given, repeated) => {
      progress.isParsed = true;
      assertNoSecretArguments(command, given, Math.max(others.length - 1, 0));
      warnOfSecrets(own);
      for (const name of repeated)
        streams.stderr.write(`warning  --${name} is given more than once: the last one is used\n`);
      exit = await run(command, given, streams);
    },
  });
  try {
    await program.parseAsync(words, { from: 'user' });
    return exit;
  } catch (error) {
    if (!progress.isParsed) warnOfSecrets(failure === undefined ? argv : own);
    if (error instanceof CommanderError) {
      if (error.exitCode === 0) return EXIT.done;
      // commander has printed the available subcommands instead of an error.
      if (error.code === 'commander.help') return asksForHelp ? EXIT.done : EXIT.usage;
    }
    const forgotten = end === -1 && failure !== undefined;
    const known =
      error instanceof CommanderError ? await usageError(error, { table, words: own, path, forgotten }) : error;
    throw known instanceof QuorateError && failure !== undefined ? known.endingWith(failure) : known;
  }
}

async function run(command: Command, given: ParsedArguments, streams: ProcessIo): Promise<number> {
  const { format: asked, config, ...others } = given.values as { format?: string; config?: string };
  const known = COMMON_OPTIONS.format.choices.find((one) => one === asked);
  // A command with its own formats prints them itself.
  const own = asked === undefined || known !== undefined ? others : { ...others, format: asked };
  const format = known ?? (asked === undefined ? defaultFormat(streams) : 'table');
  const context = await createContext(streams, { format, ...omitUndefined({ config }) });
  try {
    return (await command.run(context, own, given.args)) ?? EXIT.done;
  } finally {
    await context.close();
  }
}

/** Returns the format from `BAO_FORMAT` or `VAULT_FORMAT` if quorate supports it, otherwise `table`. */
function defaultFormat({ env }: ProcessIo): OutputFormat {
  const named = env['BAO_FORMAT'] ?? env['VAULT_FORMAT'];
  return COMMON_OPTIONS.format.choices.find((format) => format === named) ?? 'table';
}

/**
 * Returns an error for a single-dash long flag in the style of `bao` and `vault`. commander would read `-address=x` as
 * `-a ddress=x`.
 */
function findSingleDashError(words: readonly string[]): QuorateError | undefined {
  const flag = words.map((word) => /^-([a-z][a-z-]+)(=.*)?$/.exec(word)?.[1]).find((name) => name !== undefined);
  if (flag === undefined) return undefined;
  return new QuorateError('usage', `unknown option -${flag}`, { hint: `Long options take two dashes: --${flag}.` });
}

interface UnparsedCommandLine {
  readonly table: Readonly<Record<string, CommandTableEntry>>;
  readonly words: readonly string[];
  /** The command names that commander recognised. */
  readonly path: readonly string[];
  /** Whether the -- before another program is missing, so that its options were parsed as quorate's. */
  readonly forgotten: boolean;
}

/** Converts a commander error to a usage error with suggestions. */
async function usageError(
  error: CommanderError,
  { table, words, path, forgotten }: UnparsedCommandLine,
): Promise<QuorateError> {
  const foreign =
    path.length > 0
      ? undefined
      : (await import('./command-line/vault-command-hints.ts')).suggestEquivalentOfVaultCommand(words);
  const better = foreign ?? findSingleDashError(words);
  if (better !== undefined) return better;
  // commander's suggestion is safe to print: it contains only quorate's own names.
  const similar = /Did you mean [^?\n]+\?/.exec(error.message)?.[0];
  const [, kind, unknown = ''] = /^error: unknown (command|option) '([^']*)'/.exec(error.message) ?? [];
  const nested = kind === 'command' && path.length === 0 ? suggestNestedCommands(table, unknown) : undefined;
  const guess = nested ?? (forgotten ? undefined : suggestFormatOption(unknown)) ?? similar;
  const separator = forgotten && error.code === 'commander.unknownOption' ? 'Put -- before the program to run. ' : '';
  const help = `${separator}See: quorate ${[...path, '--help'].join(' ')}`;
  return new QuorateError('usage', plainMessage(error), { hint: guess === undefined ? help : `${guess} ${help}` });
}

/** Returns commander's message with only plain words quoted, because the input may be a misplaced secret. */
function plainMessage(error: CommanderError): string {
  return error.message
    .replace(/^error: /, '')
    .replace(/\s*\n[\s\S]*$/, '')
    .replace(/( but got \d+):.*$/, '$1')
    .replace(/'([^']*)'/g, (_all, given: string) => {
      const [name = ''] = given.split('=');
      return /^(?:--?)?[a-z][a-z-]{0,24}(?: [<[][A-Z0-9.]+[>\]])?$/i.test(name) ? `'${name}'` : '(not shown)';
    });
}
