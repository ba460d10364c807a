import { delimiter, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { wrapWithHangingIndent } from '../../core/text-layout.ts';
import type { SubprocessRunner } from '../../core/programs/run.ts';
import type { ServerProduct } from '../../vault/cluster/server-product.ts';
import { ensureEmptyFolder } from '../../local-cluster/cluster-files.ts';
import type { ServerBinary } from '../server-binary.ts';
import { createCancelledError, ScenarioShell, type ScenarioShellOptions } from './shell.ts';
import { type RehearsedStep, ScenarioTranscript } from './transcript.ts';

const LOG_FILE = 'commands.log';

export interface ScenarioOptions {
  /** A new or empty folder. Everything is written there. */
  readonly directory: string;
  readonly server: ServerBinary;
  readonly run: SubprocessRunner;
  /** The user's PATH, for standard programs such as gpg. */
  readonly searchPath: string | undefined;
  readonly keep: boolean;
  readonly say: (line: string) => void;
  readonly signal: AbortSignal;
}

export interface SuggestedCommands {
  readonly title: string;
  /** For one shell in the rehearsal's folder, in this order. */
  readonly commands: readonly string[];
}

/** The fields that every scenario's result has. */
export interface ScenarioResult {
  readonly directory: string;
  readonly server: ServerProduct;
  readonly steps: readonly RehearsedStep[];
  readonly log: string;
  /** Whether all of the scenario's checks passed. */
  readonly verified: boolean;
  readonly kept: boolean;
  /** Empty unless the servers are kept. */
  readonly next: readonly SuggestedCommands[];
}

export interface RehearsalScenarioContext {
  readonly directory: string;
  readonly transcript: ScenarioTranscript;
  readonly log: string;
  /** Aborted by Ctrl-C, and after a failure, to stop work that runs in parallel with the failed command. */
  readonly signal: AbortSignal;
  /** Registers a cleanup that runs when all commands have exited, unless the scenario completes and is kept. */
  readonly onDiscard: (cleanUp: () => Promise<unknown>) => void;
}

interface Scenario<Result> extends ScenarioShellOptions {
  /** The servers' description, printed after "Starting". */
  readonly servers: string;
  readonly perform: (run: RehearsalScenarioContext) => Promise<Result>;
}

/**
 * Runs a scenario in its folder. No server or command is left running, unless it completes and is to be kept.
 * @throws QuorateError `usage` or `file-exists` for an unsuitable folder; `cancelled`; as `scenario.perform`.
 */
export async function runScenario<Result>(options: ScenarioOptions, scenario: Scenario<Result>): Promise<Result> {
  if (options.directory.includes(delimiter)) {
    throw new QuorateError(
      'usage',
      `the rehearsal's folder is added to PATH, so its path cannot contain "${delimiter}"`,
      {
        hint: 'Choose another folder with --directory.',
      },
    );
  }
  const directory = await ensureEmptyFolder(options.directory);
  for (const line of wrapWithHangingIndent('', `Starting ${scenario.servers} in ${directory}`)) options.say(line);

  const finished = new AbortController();
  const signal = AbortSignal.any([options.signal, finished.signal]);
  const shell = await ScenarioShell.open(directory, scenario, options.searchPath);
  // Closing the shell makes the step in progress fail. The `finally` below reports a failure to close.
  signal.addEventListener('abort', () => void shell.close().catch(() => undefined));
  const log = join(directory, LOG_FILE);
  const transcript = new ScenarioTranscript(shell, log, options.say);
  const cleanUps: (() => Promise<unknown>)[] = [];
  let kept = false;
  try {
    const result = await scenario.perform({
      directory,
      transcript,
      log,
      signal,
      onDiscard: (one) => cleanUps.push(one),
    });
    kept = options.keep;
    return result;
  } catch (error) {
    // Ctrl-C also reaches programs such as gpg, whose failure would hide the cause.
    throw options.signal.aborted ? createCancelledError() : error;
  } finally {
    finished.abort();
    await shell.close();
    // The cleanup of a failed start rejects too; that start has cleaned up after itself.
    if (!kept) await Promise.allSettled(cleanUps.map((cleanUp) => cleanUp()));
  }
}
