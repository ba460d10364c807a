import type { CommandContext } from './command-context.ts';

export interface OptionSpec {
  /** The placeholder in help, such as `FILE`; without one the option is a switch. */
  readonly value?: string;
  readonly short?: string;
  /** May be given several times. */
  readonly repeat?: true;
  readonly choices?: readonly string[];
  /** Its name in earlier versions, which still works. */
  readonly formerly?: string;
  readonly description: string;
}

/** The options of every command, which the cli reads itself. */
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

/** One verb of the command line. */
export interface Command<S extends Readonly<Record<string, OptionSpec>> = Readonly<Record<string, OptionSpec>>> {
  readonly arguments?: readonly ArgumentSpec[];
  /** By long name without dashes, such as `insecure-plain-shares`. */
  readonly options: S;
  readonly examples: readonly Example[];
  /**
   * The exit status, 0 when nothing is returned: quorate's own, or that of a program which it ran. Throws QuorateError for
   * what failed. A command that has a `format` option of its own is given its value where that is no format of `CommandOutput`.
   */
  run(context: CommandContext, values: OptionValues<S>, args: readonly string[]): Promise<number | undefined>;
}

/** Types a command's option values from its specification. */
export function defineCommand<const S extends Readonly<Record<string, OptionSpec>>>(command: Command<S>): Command {
  return command;
}

/** What a verb is given. */
export interface ParsedArguments {
  readonly args: readonly string[];
  /** By long name without dashes: a text, a list of texts for an option that repeats, or true for a switch. */
  readonly values: Readonly<Record<string, unknown>>;
}

/** One name on the command line: a verb with a body that is loaded when chosen, or a group of verbs. */
export interface CommandTableEntry {
  readonly summary: string;
  /** The heading under which help lists it; entries of one group stand together. */
  readonly group?: string;
  readonly load?: () => Promise<{ readonly command: Command }>;
  readonly commands?: Readonly<Record<string, CommandTableEntry>>;
  /** The status of every failure of quorate itself, for a verb that else exits with the status of a program it ran. */
  readonly failure?: number;
}

/** Returns an option's description for the help and the manual, which says whether the option can be repeated. */
export function formatOptionDescription({ description, repeat }: OptionSpec): string {
  return repeat === true && !/repeat|for each|one per/.test(description) ? `${description}; repeatable` : description;
}
