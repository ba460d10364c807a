import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pollUntil } from '../../core/retry.ts';
import { createCancelledError, type ShellCommandResult } from '../scenario/shell.ts';
import { buildMpcNodeShellCommand } from './build-shell-commands.ts';
import { REHEARSAL_KEYRING_NAME, type RehearsalMpcNode, WALLET_REHEARSAL_FILES } from './constants.ts';
import type { WalletScenarioContext } from './scenario-state.ts';

const POLL_INTERVAL_MS = 20;
const PROGRAM = `node ${WALLET_REHEARSAL_FILES.platformProgram}`;

/** The database is in the node's folder, so that it is lost with the node. */
export const locateCustomerDatabase = ({ name }: RehearsalMpcNode): string => `${name}/customers.db`;
const locateSocket = ({ name }: RehearsalMpcNode): string => `${name}.sock`;

/** The long-running example programs that hold the customers' keys. Closing the rehearsal's shell kills them. */
export class PlatformNodes {
  readonly #context: WalletScenarioContext;
  readonly #running = new Map<string, Promise<ShellCommandResult>>();

  constructor(context: WalletScenarioContext) {
    this.#context = context;
  }

  /** Boots the node's program with its keyring, and waits until it accepts requests. */
  async start(node: RehearsalMpcNode): Promise<void> {
    const { directory, transcript, signal } = this.#context;
    const boot = buildMpcNodeShellCommand('node boot', node, REHEARSAL_KEYRING_NAME);
    const serve = `serve --database ${locateCustomerDatabase(node)} --socket ${locateSocket(node)}`;
    const running = transcript.attempt(node.name, `${boot} --exec -- ${PROGRAM} ${serve}`);
    this.#running.set(node.name, running);
    const state = { hasExited: false };
    const noteExit = (): boolean => (state.hasExited = true);
    void running.then(noteExit, noteExit);
    await pollUntil(
      () => Promise.resolve(existsSync(join(directory, locateSocket(node)))),
      (isListening) => isListening || state.hasExited || signal.aborted,
      { timeoutMs: Infinity, intervalMs: POLL_INTERVAL_MS },
    );
    if (signal.aborted) throw createCancelledError();
    if (state.hasExited) throw transcript.describeFailure(`the program of ${node.name} did not start`, await running);
  }

  /** Sends a request to the running program. @returns its reply, unless that goes to `outputFile`. */
  async request(node: RehearsalMpcNode, request: string, outputFile?: string): Promise<string> {
    const command = `${PROGRAM} ${request} --socket ${locateSocket(node)}`;
    const redirection = outputFile === undefined ? '' : ` >${outputFile}`;
    return (await this.#context.transcript.run(node.name, `${command}${redirection}`)).trim();
  }

  async stop(node: RehearsalMpcNode): Promise<void> {
    await this.request(node, 'stop');
    const outcome = await this.#running.get(node.name);
    if (outcome !== undefined && outcome.status !== 0) {
      throw this.#context.transcript.describeFailure(`the program of ${node.name} failed`, outcome);
    }
  }
}
