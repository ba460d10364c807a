import { appendFile } from 'node:fs/promises';
import { QuorateError } from '../../core/errors.ts';
import { wrapWithHangingIndent, wrapLines } from '../../core/text-layout.ts';
import { wrapShellCommandLines } from './format-shell-command.ts';
import type { ShellCommandResult, ScenarioShell } from './shell.ts';

const INDENT = '    ';
const MAX_QUOTED_LINES = 8;

export interface RehearsedStep {
  /** A stable identifier for scripts. */
  readonly id: string;
  readonly title: string;
  /** `by` is the node or the person that runs the command. */
  readonly commands: { readonly by: string; readonly command: string; status: number | null }[];
}

/** Prints the numbered steps and their commands, runs the commands, and writes their output to a log. */
export class ScenarioTranscript {
  readonly steps: RehearsedStep[] = [];
  readonly #shell: Pick<ScenarioShell, 'run'>;
  readonly #logFile: string;
  readonly #say: (line: string) => void;

  constructor(shell: Pick<ScenarioShell, 'run'>, logFile: string, say: (line: string) => void) {
    this.#shell = shell;
    this.#logFile = logFile;
    this.#say = say;
  }

  beginStep(id: string, title: string): void {
    this.steps.push({ id, title, commands: [] });
    this.#say('');
    for (const line of wrapWithHangingIndent(`${this.steps.length}.`.padEnd(INDENT.length), title)) this.#say(line);
  }

  note(text: string): void {
    for (const line of wrapLines(text, 78, INDENT)) this.#say(`${INDENT}# ${line.trimStart()}`);
  }

  /**
   * Runs a command.
   * @param prelude lines that restore the effect of earlier commands, such as `cd`. They are not printed again.
   * @returns its standard output.
   * @throws QuorateError `program-failed` unless the command succeeds.
   */
  async run(by: string, command: string, prelude = ''): Promise<string> {
    const outcome = await this.attempt(by, command, prelude);
    if (outcome.status !== 0) throw this.describeFailure(`a command run by ${by} failed`, outcome);
    return outcome.stdout;
  }

  /** Runs a command whose exit status the caller evaluates. */
  async attempt(by: string, command: string, prelude = ''): Promise<ShellCommandResult> {
    const entry: RehearsedStep['commands'][number] = { by, command, status: null };
    this.steps.at(-1)?.commands.push(entry);
    for (const line of wrapShellCommandLines(command, `${INDENT}${by}$ `, INDENT.repeat(2))) this.#say(line);
    const outcome = await this.#shell.run(prelude === '' ? command : `${prelude}\n${command}`);
    entry.status = outcome.status;
    // Secrets only pass through pipes and files between the commands, so this output has no secret.
    const text = `${by}$ ${command}\n${outcome.stderr}${outcome.stdout}[exit status ${outcome.status}]\n\n`;
    await appendFile(this.#logFile, text, { mode: 0o600 });
    return outcome;
  }

  describeFailure(problem: string, { status, stdout, stderr }: ShellCommandResult): QuorateError {
    const output = `${stdout}${stderr}`.trim().split('\n').slice(-MAX_QUOTED_LINES);
    const exit = status === null ? 'was killed' : `exit status ${status}`;
    return new QuorateError('program-failed', `step ${this.steps.length} of the rehearsal: ${problem} (${exit})`, {
      hint: [`Read the output of all commands in ${this.#logFile}. The last lines of this one:`, ...output].join('\n'),
    });
  }
}
