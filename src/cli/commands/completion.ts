import { QuorateError } from '../../core/errors.ts';
import { type Command, COMMON_OPTIONS, defineCommand, type OptionSpec, type CommandTableEntry } from '../command.ts';

type Table = Readonly<Record<string, CommandTableEntry>>;

/** Completion candidates for one word. If there are none and `files` is set, the shell offers file names. */
interface Candidates {
  readonly values: readonly { readonly value: string; readonly description: string }[];
  readonly files: boolean;
}

const SHELLS = ['bash', 'zsh', 'fish', 'powershell'];
/** The word that completion scripts send first, and the directives that end the response. */
const REQUEST = 'complete';
const OFFER_FILES = 0;
const OFFER_NO_FILES = 4;

const GLOBAL_OPTIONS: Readonly<Record<string, OptionSpec>> = {
  ...COMMON_OPTIONS,
  help: { description: 'show help and examples' },
};

/** Creates the `completion` command, which prints a shell's script and answers that script's requests. */
export function createCompletionCommand(table: Table): Command {
  return defineCommand({
    arguments: [
      { name: 'SHELL', description: SHELLS.join(', ') },
      { name: 'WORD', optional: true, variadic: true, description: 'used internally by the completion script' },
    ],
    options: {},
    examples: [
      {
        command: 'quorate completion bash > ~/.local/share/bash-completion/completions/quorate',
        text: 'install completion for bash',
      },
      { command: 'source <(quorate completion zsh)', text: 'enable completion for zsh (add to ~/.zshrc)' },
    ],
    async run(context, _values, [shell = '', ...words]) {
      if (shell === REQUEST) {
        const { values, files } = await findCompletions(table, words);
        const lines = values.map(({ value, description }) => `${value}\t${description}`);
        context.output.result(values, () => [...lines, `:${files ? OFFER_FILES : OFFER_NO_FILES}`]);
        return undefined;
      }
      if (!SHELLS.includes(shell)) {
        throw new QuorateError('usage', 'completion is not available for this shell', {
          hint: `Use one of ${SHELLS.join(', ')}.`,
        });
      }
      const { COMPLETION_SCRIPTS } = await import('./completion-scripts.ts');
      const text = COMPLETION_SCRIPTS[shell];
      if (text !== undefined) {
        // Write plain text even if BAO_FORMAT is json.
        process.stdout.write(`${text}\n`);
        return undefined;
      }
      const { script } = await import('@bomb.sh/tab');
      // BAO_FORMAT must not change what the script reads.
      script(shell, 'quorate', 'quorate --format table completion');
      return undefined;
    },
  });
}

/** Returns the candidates for the last of `words`, the words after `quorate`. The last word may be empty. */
export async function findCompletions(table: Table, words: readonly string[]): Promise<Candidates> {
  const previousWords = words.slice(0, -1);
  const last = words.at(-1) ?? '';
  let names: Table | undefined = table;
  let entry: CommandTableEntry | undefined;
  for (const word of withoutGlobals(previousWords)) {
    if (names === undefined || !Object.hasOwn(names, word)) break;
    entry = names[word];
    names = entry?.commands;
  }
  const command = entry?.load === undefined ? undefined : (await entry.load()).command;
  const options = { ...command?.options, ...GLOBAL_OPTIONS };

  const assigned = /^--([a-z-]+)=(.*)$/.exec(last);
  if (assigned !== null) {
    const [, name = '', prefix = ''] = assigned;
    const { values, files } = completeOptionValue(options[name], prefix);
    return { values: values.map((one) => ({ ...one, value: `--${name}=${one.value}` })), files };
  }
  const pendingOption = findOption(options, previousWords.at(-1));
  if (pendingOption?.value !== undefined) return completeOptionValue(pendingOption, last);
  if (last.startsWith('-')) {
    const candidates = Object.entries(options).map(([name, { description }]) => ({ value: `--${name}`, description }));
    return { values: candidates.filter(({ value }) => value.startsWith(last)), files: false };
  }
  if (names !== undefined) {
    const candidates = Object.entries(names).map(([value, { summary }]) => ({ value, description: summary }));
    return { values: candidates.filter(({ value }) => value.startsWith(last)), files: false };
  }
  return { values: [], files: (command?.arguments ?? []).length > 0 };
}

function withoutGlobals(words: readonly string[]): string[] {
  return words.filter((word, index) => {
    if (word.startsWith('-')) return false;
    return findOption(GLOBAL_OPTIONS, words[index - 1])?.value === undefined;
  });
}

function findOption(options: Readonly<Record<string, OptionSpec>>, word = ''): OptionSpec | undefined {
  if (word.startsWith('--')) return Object.hasOwn(options, word.slice(2)) ? options[word.slice(2)] : undefined;
  return Object.values(options).find(({ short }) => short !== undefined && word === `-${short}`);
}

function completeOptionValue(option: OptionSpec | undefined, prefix: string): Candidates {
  const values = (option?.choices ?? [])
    .filter((choice) => choice.startsWith(prefix))
    .map((value) => ({ value, description: '' }));
  return { values, files: option?.value !== undefined && option.choices === undefined };
}
