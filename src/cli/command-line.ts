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
  const separatorIndex = argv.indexOf('--');
  const ownWords = separatorIndex === -1 ? argv : argv.slice(0, separatorIndex);
  // The words after -- are another program and its arguments.
  const programWords = separatorIndex === -1 ? [] : argv.slice(separatorIndex);
  const asksForHelp = ownWords[0] === 'help' || ownWords.some((word) => HELP_FLAGS.has(word));
  const words = asksForHelp
    ? ownWords.filter((word, index) => !HELP_FLAGS.has(word) && (index > 0 || word !== 'help'))
    : argv;
  if (!asksForHelp && streams.stderr.isTTY) await waitForPipedSecretInputs(ownWords, streams.cwd);

  const path: string[] = [];
  let failureStatus: number | undefined;
  let exitStatus: number = EXIT.done;
  const valueTypes = new Map<string, string>();
  const warnAboutSecrets = (checkedWords: readonly string[]): void => {
    const warning = buildSecretArgumentWarning(checkedWords, valueTypes);
    if (warning !== '') streams.stderr.write(warning);
  };
  const progress = { isParsed: false };
  const program = buildCommanderProgram(table, version, streams, {
    get help() {
      return asksForHelp ? streams.stdout : streams.stderr;
    },
    found: (name, entry, verb) => {
      path.push(name);
      failureStatus = entry.failure;
      for (const { long = '', flags } of verb.options) valueTypes.set(long, /<(.+)>/.exec(flags)?.[1] ?? '');
      if (asksForHelp && entry.load !== undefined) verb.help();
      const singleDashError = asksForHelp ? undefined : findSingleDashError(ownWords);
      if (singleDashError !== undefined) throw singleDashError;
    },
    run: async (command, parsed, repeated) => {
      progress.isParsed = true;
      assertNoSecretArguments(command, parsed, Math.max(programWords.length - 1, 0));
      warnAboutSecrets(ownWords);
      for (const name of repeated)
        streams.stderr.write(`warning  --${name} is given more than once: the last one is used\n`);
      exitStatus = await run(command, parsed, streams);
    },
  });
  try {
    await program.parseAsync(words, { from: 'user' });
    return exitStatus;
  } catch (error) {
    if (!progress.isParsed) warnAboutSecrets(failureStatus === undefined ? argv : ownWords);
    if (error instanceof CommanderError) {
      if (error.exitCode === 0) return EXIT.done;
      // commander has printed the available subcommands instead of an error.
      if (error.code === 'commander.help') return asksForHelp ? EXIT.done : EXIT.usage;
    }
    const forgotten = separatorIndex === -1 && failureStatus !== undefined;
    const reportedError =
      error instanceof CommanderError ? await usageError(error, { table, words: ownWords, path, forgotten }) : error;
    throw reportedError instanceof QuorateError && failureStatus !== undefined
      ? reportedError.endingWith(failureStatus)
      : reportedError;
  }
}

async function run(command: Command, parsed: ParsedArguments, streams: ProcessIo): Promise<number> {
  const { format: requestedFormat, config, ...commandValues } = parsed.values as { format?: string; config?: string };
  const commonFormat = COMMON_OPTIONS.format.choices.find((one) => one === requestedFormat);
  // A command with its own formats prints them itself.
  const values =
    requestedFormat === undefined || commonFormat !== undefined
      ? commandValues
      : { ...commandValues, format: requestedFormat };
  const format = commonFormat ?? (requestedFormat === undefined ? defaultFormat(streams) : 'table');
  const context = await createContext(streams, { format, ...omitUndefined({ config }) });
  try {
    return (await command.run(context, values, parsed.args)) ?? EXIT.done;
  } finally {
    await context.close();
  }
}

/** Returns the format from `BAO_FORMAT` or `VAULT_FORMAT` if quorate supports it, otherwise `table`. */
function defaultFormat({ env }: ProcessIo): OutputFormat {
  const envFormat = env['BAO_FORMAT'] ?? env['VAULT_FORMAT'];
  return COMMON_OPTIONS.format.choices.find((format) => format === envFormat) ?? 'table';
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
  const vaultCommandError =
    path.length > 0
      ? undefined
      : (await import('./command-line/vault-command-hints.ts')).suggestEquivalentOfVaultCommand(words);
  const specificError = vaultCommandError ?? findSingleDashError(words);
  if (specificError !== undefined) return specificError;
  // commander's suggestion is safe to print: it contains only quorate's own names.
  const similar = /Did you mean [^?\n]+\?/.exec(error.message)?.[0];
  const [, kind, unknown = ''] = /^error: unknown (command|option) '([^']*)'/.exec(error.message) ?? [];
  const nested = kind === 'command' && path.length === 0 ? suggestNestedCommands(table, unknown) : undefined;
  const suggestion = nested ?? (forgotten ? undefined : suggestFormatOption(unknown)) ?? similar;
  const separator = forgotten && error.code === 'commander.unknownOption' ? 'Put -- before the program to run. ' : '';
  const help = `${separator}See: quorate ${[...path, '--help'].join(' ')}`;
  return new QuorateError('usage', plainMessage(error), {
    hint: suggestion === undefined ? help : `${suggestion} ${help}`,
  });
}

/** Returns commander's message with only plain words quoted, because the input may be a misplaced secret. */
function plainMessage(error: CommanderError): string {
  return error.message
    .replace(/^error: /, '')
    .replace(/\s*\n[\s\S]*$/, '')
    .replace(/( but got \d+):.*$/, '$1')
    .replace(/'([^']*)'/g, (_all, quoted: string) => {
      const [name = ''] = quoted.split('=');
      return /^(?:--?)?[a-z][a-z-]{0,24}(?: [<[][A-Z0-9.]+[>\]])?$/i.test(name) ? `'${name}'` : '(not shown)';
    });
}
