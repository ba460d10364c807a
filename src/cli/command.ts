import type { CommandContext } from './command-context.ts';

export interface OptionSpec {
  /** The placeholder in help, such as `FILE`; without one the option is a switch. */
  readonly value?: string;
  readonly short?: string;
  /** May be given several times. */
  readonly repeat?: true;
  readonly choices?: readonly string[];
  /** The option's name in earlier versions, which still works. */
  readonly formerly?: string;
  readonly description: string;
}

/** Options that every command accepts. The CLI handles them itself. */
export const COMMON_OPTIONS = {
  format: { value: 'FORMAT', choices: ['table', 'json', 'yaml'], description: 'output format' },
  config: { value: 'FILE', description: 'configuration file (default: quorate.yaml)' },
} as const satisfies Readonly<Record<string, OptionSpec>>;

export interface ArgumentSpec {
  /** `SCRIPT`; add `optional` for `[SCRIPT]`, `variadic` for `SCRIPT...`. */
  readonly name: string;
  readonly optional?: true;
  readonly variadic?: true;
  readonly description: string;
}

interface Example {
  readonly command: string;
  readonly text: string;
}

export type OptionValues<S extends Readonly<Record<string, OptionSpec>>> = {
  readonly [K in keyof S]?: S[K] extends { repeat: true }
    ? readonly string[]
    : S[K] extends { value: string }
      ? string
      : boolean;
};

/** A CLI command. */
export interface Command<S extends Readonly<Record<string, OptionSpec>> = Readonly<Record<string, OptionSpec>>> {
  readonly arguments?: readonly ArgumentSpec[];
  /** Options by long name without dashes, such as `insecure-plain-shares`. */
  readonly options: S;
  readonly examples: readonly Example[];
  /**
   * Runs the command and returns its exit status, or that of a program it ran; undefined means 0. Throws QuorateError
   * on failure. A command with its own `format` option receives the value only if `CommandOutput` does not know that
   * format.
   */
  run(context: CommandContext, values: OptionValues<S>, args: readonly string[]): Promise<number | undefined>;
}

/** Types a command's option values from its specification. */
export function defineCommand<const S extends Readonly<Record<string, OptionSpec>>>(command: Command<S>): Command {
  return command;
}

/** A command's parsed arguments and options. */
export interface ParsedArguments {
  readonly args: readonly string[];
  /** Option values by long name without dashes: a string, a list for a repeatable option, or true for a switch. */
  readonly values: Readonly<Record<string, unknown>>;
}

/** A name on the command line: a lazily loaded command, or a group of commands. */
export interface CommandTableEntry {
  readonly summary: string;
  /** The heading under which help lists the entry. Entries of one group are adjacent. */
  readonly group?: string;
  readonly load?: () => Promise<{ readonly command: Command }>;
  readonly commands?: Readonly<Record<string, CommandTableEntry>>;
  /** Exit status for all of quorate's own failures, in a command that otherwise exits with a program's status. */
  readonly failure?: number;
}

/** Returns an option's description for the help and the manual, which says whether the option can be repeated. */
export function formatOptionDescription({ description, repeat }: OptionSpec): string {
  return repeat === true && !/repeat|for each|one per/.test(description) ? `${description}; repeatable` : description;
}
