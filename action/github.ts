import { randomUUID } from 'node:crypto';
import { appendFileSync } from 'node:fs';

/** A failure that the step reports as an annotation, without a stack trace. */
export class StepError extends Error {
  readonly status: number;

  constructor(message: string, status = 1) {
    super(message);
    this.status = status;
  }
}

/** Everything goes to standard output: the runner keeps the order of lines within one stream only. */
export function log(line: string): void {
  process.stdout.write(`${line}\n`);
}

export function annotate(level: 'error' | 'warning', message: string): void {
  log(`::${level}::${message.replaceAll('%', '%25').replaceAll('\r', '%0D').replaceAll('\n', '%0A')}`);
}

/** @throws StepError outside a GitHub job. */
export function runnerVariable(name: string): string {
  const value = process.env[name] ?? '';
  if (value === '') throw new StepError(`${name} is not set: this program runs only as a step of a GitHub job`);
  return value;
}

/** Appends all values in one write, to a file that the runner reads when the step has ended. */
export function appendValues(
  file: 'GITHUB_ENV' | 'GITHUB_OUTPUT' | 'GITHUB_STATE',
  values: Readonly<Record<string, string>>,
): void {
  // Random, so that no value can close its block and define another variable.
  const delimiter = `quorate-${randomUUID()}`;
  const blocks = Object.entries(values).map(([name, value]) => `${name}<<${delimiter}\n${value}\n${delimiter}\n`);
  appendFileSync(runnerVariable(file), blocks.join(''));
}

/** Runs the main or the post step, and sets its exit status. */
export async function runStep(step: () => Promise<number>): Promise<void> {
  // In a cancelled container job the step outlives its log, and still has to revoke.
  process.stdout.on('error', () => undefined);
  try {
    process.exitCode = await step();
  } catch (error) {
    if (!(error instanceof StepError)) throw error;
    annotate('error', error.message);
    process.exitCode = error.status;
  }
}
