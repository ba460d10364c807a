import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { performManualStep, recordAndShowNote } from '../engine/manual-steps.ts';
import type { ManualServerTask } from '../people/participant-prompts.ts';
import type { Peer } from '../../vault/cluster/peer.ts';
import { tryFetchSealStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { DEFAULT_RESTART_TIMEOUT_SECONDS } from '../../ceremony-protocol/scripts/restart.ts';
import { CORRECT_RESTART_COMMAND_HINT } from '../engine/corrected-restart-command.ts';
import { RESTART_POLL_INTERVAL_MS, RESTART_STATUS_TIMEOUT_MS, RestartDetector } from './restart-detector.ts';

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
  /** The restart command, which is run once in place of asking an operator. */
  readonly command?: string | undefined;
  /** The time to wait for a peer that does not respond. */
  readonly timeoutSeconds?: number;
  /** True if the caller goes on to require a new version, which proves a new process. */
  readonly changesVersion?: boolean;
}

/**
 * Requests a server restart, and waits for evidence of it. An unsealed peer with unseal key shares must be seen sealed.
 * An auto-unseal peer may show only an outage; the record then says that a new process was not proved.
 * @throws QuorateError `not-ready` if no restart was detected; `program-failed`.
 */
export async function requestPeerRestart(
  run: CeremonyContext,
  peer: Peer,
  say: string,
  options: RestartOptions = {},
): Promise<void> {
  const { isBack, task = { action: 'restart', peer: peer.name }, command, changesVersion = false } = options;
  for (let attempt = 0; attempt < (command === undefined ? MAX_PROMPTS : 1); attempt += 1) {
    const before = await tryFetchSealStatus(peer, { signal: run.signal, timeout: RESTART_STATUS_TIMEOUT_MS });
    const detector = new RestartDetector(peer, before, isBack !== undefined || before?.sealed === true);
    let isRestarted: boolean;
    try {
      await (command === undefined
        ? performManualStep(run, say, { task })
        : runRestartCommand(run, peer, say, command));
      isRestarted = await run.people.progress(`waiting for ${peer.name} to restart`, () =>
        waitForRestart(run, peer, detector, options),
      );
    } finally {
      await detector.end();
    }
    if (detector.evidence === 'outage' && isBack === undefined && !changesVersion) {
      await recordAndShowNote(
        run,
        `Not proved: that ${peer.name} runs a new process. Its connections failed, as in a restart, but a network failure looks the same. Check its start time on the server.`,
      );
    }
    if (isRestarted || detector.evidence !== undefined) return;
    run.people.say(`  ${peer.name} was not restarted: it still responds, and its seal status has not changed.`);
  }
  throw new QuorateError('not-ready', `${peer.name} was not restarted`, {
    hint:
      command === undefined
        ? 'Resume the ceremony, and restart the server when prompted.'
        : `Check quorate status: the restart command may have restarted another server, or may still restart this one. It must restart $QUORATE_PEER and wait for it. ${CORRECT_RESTART_COMMAND_HINT}`,
  });
}

/**
 * @returns false if the peer responds, without evidence of a restart, after the time in which it had to stop.
 * @throws QuorateError `not-ready` if it does not respond in time.
 */
async function waitForRestart(
  run: CeremonyContext,
  { name }: Peer,
  detector: RestartDetector,
  { isBack, command, timeoutSeconds = DEFAULT_RESTART_TIMEOUT_SECONDS }: RestartOptions,
): Promise<boolean> {
  const stopDeadline = Date.now() + (command === undefined ? MANUAL_RESTART_TIMEOUT_MS : COMMAND_RESTART_TIMEOUT_MS);
  let respondedAt = Date.now();
  while (detector.evidence === undefined) {
    if (detector.isResponding) {
      respondedAt = Date.now();
      if (respondedAt > stopDeadline) return false;
    } else if (Date.now() - respondedAt > timeoutSeconds * 1000) {
      const correction = command === undefined ? '' : ` ${CORRECT_RESTART_COMMAND_HINT}`;
      throw new QuorateError('not-ready', `${name} is unreachable ${timeoutSeconds} s after its restart`, {
        hint: `Do not restart any other peer. Check the peer's log. Then resume the ceremony.${correction}`,
      });
    }
    if ((await isBack?.()) === true) break;
    await sleep(RESTART_POLL_INTERVAL_MS, undefined, { signal: run.signal });
  }
  return true;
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
