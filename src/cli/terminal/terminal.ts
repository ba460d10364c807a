import type { Secret } from '../../core/secret.ts';

export type OutputFormat = 'table' | 'json' | 'yaml';

/** A command's output: results go to stdout, messages and progress to stderr. */
export interface CommandOutput {
  readonly format: OutputFormat;
  /**
   * Prints the command's single result: `value` as JSON or YAML, or the lines from `table`. `table` receives the
   * terminal's width, which is unlimited for a file or pipe.
   */
  result(value: unknown, table: (width: number) => readonly string[]): void;
  /**
   * Prints one of a stream of results: as table lines on a terminal, otherwise as one line of JSON or one YAML
   * document.
   */
  event(value: unknown, table: () => readonly string[]): void;
  /** Prints a human-readable line on stderr. Scripts must not need it. */
  readonly say: (line?: string) => void;
  readonly warn: (line: string) => void;
  /**
   * Shows progress while `work` runs: a spinner on a terminal, plain lines otherwise. `update` changes the text.
   * `terminalOnly` is for commands run by cron, which mails any output.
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
 * Interactive prompts. Without a terminal, each throws QuorateError `terminal-needed`, naming the option in `instead`.
 * Ctrl-C and end of input throw `cancelled`.
 */
export interface Prompts {
  readonly interactive: boolean;
  /** Reads hidden input that cannot be revealed. The caller wipes the result. */
  secret(question: string, options?: PromptOptions): Promise<Secret>;
  /** Reads text, echoing only the part that `expects` shows not to be a secret. */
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
  /** Confirms an irreversible action: asks until exactly `expected` is typed. An empty answer throws `cancelled`. */
  typed(question: string, expected: string, options?: PromptOptions): Promise<void>;
  /**
   * Returns the next line pasted while other work is in progress, without echoing it. Returns undefined without a
   * terminal or if no line arrives within `timeoutMs` milliseconds, and null after Ctrl-D.
   */
  pasted(timeoutMs: number): Promise<string | undefined | null>;
  /** Sets the timeout after which a prompt throws `deadline-passed`. 0, the default, waits indefinitely. */
  patience(milliseconds: number): void;
  /**
   * While on, discards input typed between prompts without echoing it; Ctrl-C still interrupts. Turn it off while
   * another program prompts on this terminal. Does nothing without a terminal.
   */
  quiet(on: boolean): void;
}

/**
 * The expected kind of answer: ordinary words, the path of an existing file (relative to the given folder), text with a
 * given prefix, or one of a possibly empty list of answers. A path is read as a shell would read it and returned
 * expanded; the prompt asks again until the file exists or the answer is empty.
 */
export type ExpectedPromptInput =
  | 'words'
  | { readonly path: string }
  | { readonly start: string }
  | { readonly answers: readonly string[] };

export interface PromptOptions {
  /** The option that replaces this prompt without a terminal, for the error's hint. */
  readonly instead?: string;
  /**
   * Withdraws the question: the prompt is erased, typed input is discarded, and the call rejects with `signal.reason`.
   * Turn `quiet` on first if the rest of a half-typed secret must not be echoed afterwards.
   */
  readonly signal?: AbortSignal;
}
