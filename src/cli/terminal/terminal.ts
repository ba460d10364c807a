import type { Secret } from '../../core/secret.ts';

export type OutputFormat = 'table' | 'json' | 'yaml';

/** Where a command's words go: results to stdout, talk and progress to stderr. */
export interface CommandOutput {
  readonly format: OutputFormat;
  /**
   * Prints the command's one result: `value` as JSON or YAML, or the lines that `table` makes for people, told how many
   * columns the terminal has. In a file or pipe a line can have any length.
   */
  result(value: unknown, table: (width: number) => readonly string[]): void;
  /**
   * Prints one of many results when it comes: lines for people on a terminal, else `value` as JSON on a line of its own (as
   * YAML a document).
   */
  event(value: unknown, table: () => readonly string[]): void;
  /** A line for people on stderr; nothing that a script needs. */
  readonly say: (line?: string) => void;
  readonly warn: (line: string) => void;
  /**
   * Shows that `work` goes on (spinner on a terminal, plain lines without); `update` changes the text. `terminalOnly` is for
   * commands that cron runs, which mails any output.
   */
  progress<T>(
    title: string,
    work: (update: (text: string) => void) => Promise<T>,
    options?: { readonly terminalOnly?: boolean },
  ): Promise<T>;
  readonly paint: TextColours;
}

/** Colours, which are identity functions where colour is off. */
export interface TextColours {
  good(text: string): string;
  bad(text: string): string;
  warn(text: string): string;
  dim(text: string): string;
  strong(text: string): string;
}

/**
 * Questions to the person at the terminal. Without a terminal each throws QuorateError `terminal-needed`
 * that names the flag to use instead (`instead`); Ctrl-C and end of input throw `cancelled`.
 */
export interface Prompts {
  readonly interactive: boolean;
  /** Hidden entry with no way to reveal it. The caller wipes the result. */
  secret(question: string, options?: PromptOptions): Promise<Secret>;
  /** What is typed is shown as far as it is known to be no secret, by what the question expects. */
  text(
    question: string,
    options?: PromptOptions & {
      readonly initial?: string;
      readonly check?: (text: string) => true | string;
      /** Default: words. */
      readonly expects?: ExpectedPromptInput;
    },
  ): Promise<string>;
  confirm(question: string, options?: PromptOptions): Promise<boolean>;
  choose<T>(
    question: string,
    choices: readonly { readonly name: string; readonly value: T }[],
    options?: PromptOptions,
  ): Promise<T>;
  /** Asks until exactly `expected` was typed; an empty answer throws `cancelled`. For what cannot be undone. */
  typed(question: string, expected: string, options?: PromptOptions): Promise<void>;
  /**
   * The next line that is pasted while other work goes on, of any length and not shown; undefined when none came
   * within `patience` milliseconds, or without a terminal; null once Ctrl-D was pressed.
   */
  pasted(patience: number): Promise<string | undefined | null>;
  /** How many milliseconds a question waits for its answer: then it throws `deadline-passed`. 0: for ever, as at first. */
  patience(milliseconds: number): void;
  /**
   * While on, what is typed between questions is neither shown nor kept; Ctrl-C still interrupts. Turn it off while
   * another program asks at this terminal. Without a terminal it does nothing.
   */
  quiet(on: boolean): void;
}

/**
 * What an answer may be: words of people, the path of a file that is there (seen from a folder), a text that begins so,
 * or one of some answers, of which there may be none. A path is read as a shell would read it and returned expanded; the
 * prompt asks again until the file exists or the answer is empty.
 */
export type ExpectedPromptInput =
  | 'words'
  | { readonly path: string }
  | { readonly start: string }
  | { readonly answers: readonly string[] };

export interface PromptOptions {
  /** The flag that answers this without a terminal, for the error's hint. */
  readonly instead?: string;
  /**
   * Withdraws the question: the prompt is erased, typed input is discarded, and the call rejects with `signal.reason`.
   * Turn `quiet` on first if the rest of a half-typed secret must not be echoed afterwards.
   */
  readonly signal?: AbortSignal;
}
