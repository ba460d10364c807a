import { type OperatorTask, readRunbookSection } from '../../recovery-kit/runbook/read-section.ts';

/** Commands whose effect lasts in a shell. */
const SHELL_STATE_COMMAND = /^(?:cd|export|unset) /;

export interface RunbookReader {
  /**
   * Runs `command` after `prelude` in a new shell, and rejects if it fails.
   * @param by a custodian's name, or undefined for the administrator.
   */
  run(command: string, prelude: string, by?: string): Promise<unknown>;
  perform(task: OperatorTask): Promise<void>;
  /** The quorum for the steps without quorate, each with the assignments of `SHARE_FILE` and `GNUPGHOME`. */
  readonly custodians: readonly { readonly name: string; readonly variables: string }[];
}

/** Executes sections of a runbook as one person would in one shell: `cd` and `export` last for later commands. */
export class RunbookFollower {
  readonly #runbook: string;
  readonly #reader: RunbookReader;
  readonly #state: string[] = [];

  constructor(runbook: string, reader: RunbookReader) {
    this.#runbook = runbook;
    this.#reader = reader;
  }

  /** @throws QuorateError `document-invalid` for an unknown section; the reader's errors. */
  async follow(section: string): Promise<void> {
    for (const step of readRunbookSection(this.#runbook, section)) {
      if (step.kind === 'task') await this.#reader.perform(step);
      else if (!step.isPerCustodian) await this.run(step.command);
      else {
        for (const { name, variables } of this.#reader.custodians)
          await this.#reader.run(step.command, [...this.#state, `export ${variables}`].join('\n'), name);
      }
    }
  }

  /** Runs a command in the reader's shell. */
  async run(command: string): Promise<void> {
    await this.#reader.run(command, this.#state.join('\n'));
    if (SHELL_STATE_COMMAND.test(command)) this.#state.push(command);
  }
}
