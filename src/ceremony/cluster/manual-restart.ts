import { setTimeout as sleep } from 'node:timers/promises';
import { isNoResponseError, QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { performManualStep, recordAndShowNote } from '../engine/manual-steps.ts';
import type { ManualServerTask } from '../people/participant-prompts.ts';
import type { Peer } from '../../vault/cluster/peer.ts';

const MAX_PROMPTS = 5;
const MANUAL_STEP_TIMEOUT_MS = 60_000;
/** After this long without a change, the step is assumed not to have been done, and the operator is prompted again. */
const NO_CHANGE_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 500;

interface VerifiedManualStep {
  readonly say: string;
  readonly task?: ManualServerTask;
  /** Returns the remaining problem, or undefined once the step is done. */
  readonly why: () => Promise<string | undefined>;
}

/**
 * Prompts an operator for a manual step on a server and verifies the result. Prompts again if verification fails.
 * @throws QuorateError `not-ready` after five prompts.
 */
export async function promptUntilManualStepVerified(
  run: CeremonyContext,
  { say, task, why }: VerifiedManualStep,
): Promise<void> {
  let problem: string | undefined;
  for (let attempt = 0; attempt < MAX_PROMPTS; attempt += 1) {
    const previousProblem = problem;
    await performManualStep(run, say, { task });
    problem = await waitForManualStep(run, why, previousProblem);
    if (problem === undefined) return;
    run.people.say(`  ${problem}.`);
  }
  throw new QuorateError('not-ready', problem ?? 'the manual step was not completed', {
    hint: 'Complete the manual step, then resume the ceremony.',
  });
}

async function waitForManualStep(
  run: CeremonyContext,
  findProblem: VerifiedManualStep['why'],
  previousProblem: string | undefined,
): Promise<string | undefined> {
  const start = Date.now();
  let problem = previousProblem;
  let changedAt = start;
  for (;;) {
    const currentProblem = await findProblem();
    if (currentProblem === undefined) return undefined;
    if (currentProblem !== problem) changedAt = Date.now();
    problem = currentProblem;
    if (Date.now() - start > MANUAL_STEP_TIMEOUT_MS || Date.now() - changedAt > NO_CHANGE_TIMEOUT_MS) return problem;
    await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
  }
}

/** Short enough to detect an outage of a few tenths of a second. */
const RESTART_POLL_INTERVAL_MS = 100;
const STATUS_TIMEOUT_MS = 2000;
/**
 * Time to wait for the outage after an operator confirms a restart: a service manager may be slow to stop the server.
 */
const MANUAL_RESTART_TIMEOUT_MS = 8000;
/** A command may return before the server stops, as when a pod has a preStop hook. */
const COMMAND_RESTART_TIMEOUT_MS = 30_000;

interface RestartOptions {
  /**
   * Reports whether the peer itself shows that it was restarted. Set it for a peer that is already sealed, where the
   * only other sign is an outage that may be too short to detect.
   */
  readonly isBack?: () => Promise<boolean>;
  readonly task?: ManualServerTask;
  /** The script's restart command, which is run once in place of asking an operator. */
  readonly command?: string | undefined;
}

/**
 * Requests a server restart, and verifies that the server went down or became sealed. An auto-unseal server looks
 * unchanged a few seconds later.
 * @throws QuorateError `not-ready` if no restart was detected; `program-failed`.
 */
export async function requestPeerRestart(
  run: CeremonyContext,
  peer: Peer,
  say: string,
  { isBack, task = { action: 'restart', peer: peer.name }, command }: RestartOptions = {},
): Promise<void> {
  for (let attempt = 0; attempt < (command === undefined ? MAX_PROMPTS : 1); attempt += 1) {
    const detector = new RestartDetector(peer, isBack !== undefined);
    try {
      await (command === undefined
        ? performManualStep(run, say, { task })
        : runRestartCommand(run, peer, say, command));
      const deadline = Date.now() + (command === undefined ? MANUAL_RESTART_TIMEOUT_MS : COMMAND_RESTART_TIMEOUT_MS);
      while (!detector.gone && Date.now() < deadline) {
        if ((await isBack?.()) === true) return;
        await sleep(RESTART_POLL_INTERVAL_MS, undefined, { signal: run.signal });
      }
    } finally {
      await detector.end();
    }
    if (detector.gone) return;
    run.people.say(`  ${peer.name} was not restarted: no interruption was detected.`);
  }
  throw new QuorateError('not-ready', `${peer.name} was not restarted`, {
    hint:
      command === undefined
        ? 'Resume the ceremony, and restart the server when prompted.'
        : 'Check quorate status: the restart command may have restarted another server. It must restart $QUORATE_PEER and wait for it.',
  });
}

async function runRestartCommand(
  run: CeremonyContext,
  { name, address }: Peer,
  say: string,
  line: string,
): Promise<void> {
  await recordAndShowNote(run, `running the restart command for ${name}`);
  const host = URL.parse(address)?.hostname.replace(/^\[|\]$/g, '') ?? '';
  const command = { line, host, folder: run.scriptFolder };
  await run.people.act({ say, fields: [], task: { action: 'restart', peer: name, command } });
}

/** Polls a peer in the background to detect its restart. */
class RestartDetector {
  gone = false;
  #stopped = false;
  readonly #polling: Promise<void>;

  constructor(peer: Peer, wasSealed: boolean) {
    this.#polling = this.#poll(peer, wasSealed);
  }

  async end(): Promise<void> {
    this.#stopped = true;
    await this.#polling;
  }

  async #poll(peer: Peer, wasSealed: boolean): Promise<void> {
    while (!this.#stopped && !this.gone) {
      try {
        // No retry: a second attempt could reach a server that is already back.
        this.gone = (await peer.sealStatus({ timeout: STATUS_TIMEOUT_MS, repeatable: false })).sealed && !wasSealed;
      } catch (error) {
        this.gone = isNoResponseError(error);
      }
      await sleep(RESTART_POLL_INTERVAL_MS);
    }
  }
}
