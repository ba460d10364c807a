import { setMaxListeners } from 'node:events';
import { isQuorateError, QuorateError, rethrowUnlessQuorateError } from '../core/errors.ts';
import type { ChildProcessGroup, ChildProcessGroupExit } from '../core/programs/child-process-group.ts';
import { type ChildWatchdog, startChildWatchdog } from '../core/programs/kill-orphaned-child.ts';
import { systemClock } from '../core/retry.ts';
import type { CredentialHeldByProgram, CredentialProvider } from './credential.ts';
import { CredentialExpiryMonitor, MIN_KILL_DELAY_MS } from './expiry-monitor.ts';
import { SupervisedProgram, STOP_GRACE_MS, STOP_SIGNALS } from './child-process-supervisor.ts';
import {
  listFailedRevocations,
  type CredentialReplacementPolicy,
  ReplaceableCredential,
  type CredentialRevocationReport,
} from './replace-expiring-credential.ts';

type StartJob = (guard: ChildWatchdog) => Promise<ChildProcessGroup>;

export interface CredentialRunRequest {
  readonly providers: readonly CredentialProvider[];
  readonly policy: CredentialReplacementPolicy;
  /**
   * Checks that these credentials can be passed to the program.
   * @returns a function that starts the program.
   */
  readonly prepare: (credentials: readonly CredentialHeldByProgram[]) => Promise<StartJob>;
  /** Called before the program can see the values. */
  readonly mask: (secrets: readonly string[]) => Promise<void>;
  /** Runs after the program has exited, while signals are still forwarded. */
  readonly afterExit?: ((job: ChildProcessGroup, exit: ChildProcessGroupExit) => Promise<void>) | undefined;
  readonly takeSignals: (handler: (signal: NodeJS.Signals) => void) => () => void;
  /** Aborted by a signal before the program starts, and when the run ends. */
  readonly cancelling: AbortController;
  /** The delay between a stop signal and killing the program. Set if quorate itself will be killed soon afterwards. */
  readonly killAfterMs?: number | undefined;
  readonly warn: (text: string) => void;
  readonly say: (text: string) => void;
}

export interface CredentialRunResult {
  readonly program: ChildProcessGroupExit;
  /** RFC 3339. */
  readonly ended: string;
  /** One report per provider, in the same order. */
  readonly reports: readonly CredentialRevocationReport[];
}

/** The interval for rereading the schedule, because renewals change expiry times without notification. */
const TICK_MS = 1_000;

/**
 * Issues credentials, runs a program with them, replaces them according to the policy, and always revokes them.
 * @throws QuorateError as the providers and `prepare`; `cancelled`; `lease-unrevoked` if the run failed and a
 * revocation was not confirmed either.
 */
export function runWithCredentials(request: CredentialRunRequest): Promise<CredentialRunResult> {
  return new Runner(request).run();
}

interface Replacement {
  readonly slot: ReplaceableCredential;
  readonly next: CredentialHeldByProgram;
}

class Runner {
  readonly #request: CredentialRunRequest;
  readonly #slots: ReplaceableCredential[] = [];
  /** Aborted when the program has exited and will not be restarted, or is being terminated. */
  readonly #endController = new AbortController();
  readonly #earlySignals: NodeJS.Signals[] = [];
  #wakeController = new AbortController();
  #program: SupervisedProgram | undefined;
  #isRestarting = false;
  /** Whether the user has asked the program to stop, so that it must not be restarted. */
  #isStopRequested = false;

  constructor(request: CredentialRunRequest) {
    this.#request = request;
    setMaxListeners(0, request.cancelling.signal, this.#endController.signal);
  }

  async run(): Promise<CredentialRunResult> {
    const { takeSignals, afterExit, cancelling, warn } = this.#request;
    const releaseSignals = takeSignals((signal) => {
      this.#onSignal(signal);
    });
    try {
      let program: SupervisedProgram;
      let exit: ChildProcessGroupExit;
      try {
        await this.#issueAll();
        program = await this.#supervise(await this.#start(await this.#prepare([]), this.#credentials([])));
        exit = await program.ended;
        await afterExit?.(program.job, exit);
      } catch (error) {
        throw await this.#abort(error);
      }
      const ended = new Date().toISOString();
      if (this.#slots.some(({ credential }) => credential.kind !== 'kv') && program.job.group.isRunning(false)) {
        warn('the program left processes running; their credentials are being revoked');
      }
      return { program: exit, ended, reports: await Promise.all(this.#slots.map((slot) => slot.end(exit))) };
    } finally {
      cancelling.abort();
      releaseSignals();
    }
  }

  #onSignal(signal: NodeJS.Signals): void {
    const program = this.#program;
    if (program === undefined) {
      if (!STOP_SIGNALS.has(signal) && signal !== 'SIGHUP') return;
      this.#earlySignals.push(signal);
      this.#request.cancelling.abort();
      return;
    }
    program.forward(signal);
    if (!STOP_SIGNALS.has(signal)) return;
    // An interactive program may handle Ctrl-C and continue.
    this.#isStopRequested ||= signal === 'SIGTERM' || this.#isRestarting;
    const { killAfterMs } = this.#request;
    if (killAfterMs === undefined) return;
    const killAt = Date.now() + killAfterMs;
    void program.after(killAfterMs / 2, () => {
      program.stop(
        killAt,
        'the job was cancelled but the program is still running: killing it so that credentials can be revoked in time',
      );
    });
  }

  /**
   * Issues all credentials. A failure does not cancel the other requests, because a credential can be revoked only
   * after its response has arrived.
   */
  async #issueAll(): Promise<void> {
    const { providers, policy, cancelling, warn } = this.#request;
    const wake = (): void => {
      this.#wakeController.abort();
    };
    const errors: unknown[] = [];
    const credentials = await Promise.all(
      providers.map((provider) =>
        provider({ signal: cancelling.signal }).catch((error: unknown) => void errors.push(error)),
      ),
    );
    for (const [index, provider] of providers.entries()) {
      const credential = credentials[index];
      if (credential !== undefined)
        this.#slots.push(new ReplaceableCredential(provider, credential, { policy, clock: systemClock, warn, wake }));
    }
    if (errors.length > 0) throw errors[0];
  }

  /** Stops the program and revokes everything after a failure. @returns the error to throw. */
  async #abort(error: unknown): Promise<unknown> {
    this.#program?.stop(Date.now() + STOP_GRACE_MS, 'the program has not stopped: killing it');
    await this.#program?.ended;
    const reports = await Promise.all(this.#slots.map((slot) => slot.end(undefined)));
    const failed = listFailedRevocations(reports);
    if (failed.length === 0 || !isQuorateError(error)) return error;
    this.#request.warn(error.message);
    const remainingAccess = failed.flatMap((revocation) => revocation.left).join('; ');
    return new QuorateError('lease-unrevoked', `the program is not running, but ${remainingAccess}`);
  }

  #credentials(replacements: readonly Replacement[]): readonly CredentialHeldByProgram[] {
    return this.#slots.map(
      (slot) => replacements.find((replacement) => replacement.slot === slot)?.next ?? slot.credential,
    );
  }

  #prepare(replacements: readonly Replacement[]): Promise<StartJob> {
    return this.#request.prepare(this.#credentials(replacements));
  }

  async #install(credentials: readonly CredentialHeldByProgram[]): Promise<void> {
    await this.#request.mask(credentials.flatMap(({ secrets }) => secrets));
    // Wait for all writes, so that none is still running when a failure causes the files to be removed.
    const outcomes = await Promise.allSettled(credentials.map(async (credential) => credential.install?.()));
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  }

  async #start(startJob: StartJob, newCredentials: readonly CredentialHeldByProgram[]): Promise<SupervisedProgram> {
    const { cancelling, warn } = this.#request;
    await this.#install(newCredentials);
    if (cancelling.signal.aborted) throw new QuorateError('cancelled', 'interrupted before the program was started');
    const guard = startChildWatchdog();
    const job = await startJob(guard).catch((error: unknown) => {
      guard.dismiss();
      throw error;
    });
    const program = new SupervisedProgram(job, guard, warn);
    this.#program = program;
    this.#isRestarting = false;
    // These signals came too late to prevent the start.
    for (const signal of this.#earlySignals.splice(0)) program.job.group.signal(signal);
    if (this.#isStopRequested) program.forward('SIGTERM');
    void program.job.ended.then(() => {
      if (this.#program === program && !this.#isRestarting) this.#end();
    });
    return program;
  }

  /**
   * Replaces credentials until the program exits or is being terminated.
   * @returns the last instance of the program.
   */
  async #supervise(first: SupervisedProgram): Promise<SupervisedProgram> {
    let program = first;
    // A separate loop, because a replacement may wait for a server for longer than a credential lasts.
    const monitoring = this.#monitorExpiries();
    try {
      while (!this.#endController.signal.aborted) {
        const now = Date.now();
        const due = this.#slots.filter(({ dueAt }) => dueAt <= now);
        if (due.length > 0) {
          program = await this.#replace(program, due);
          continue;
        }
        this.#wakeController = new AbortController();
        await systemClock.sleep(
          Math.min(TICK_MS, ...this.#slots.map(({ dueAt }) => dueAt - now)),
          this.#wakeController.signal,
        );
      }
    } finally {
      this.#endController.abort();
      await monitoring;
    }
    return program;
  }

  async #issueNext(slots: readonly ReplaceableCredential[]): Promise<readonly Replacement[]> {
    const issued = await Promise.all(
      slots.map(async (slot) => ({ slot, next: await slot.issueNext(this.#endController.signal) })),
    );
    return issued.flatMap(({ slot, next }) => (next === undefined ? [] : [{ slot, next }]));
  }

  #needsRestart({ slot, next }: Replacement): boolean {
    if (slot.state !== 'changed') return slot.replacement === 'restart';
    const { onExpiry, reloadSignal } = this.#request.policy;
    const hasNewVariables = changedVariables(slot.credential, next).length > 0;
    if (reloadSignal !== undefined) return hasNewVariables && onExpiry === 'restart';
    return hasNewVariables || onExpiry !== 'replace';
  }

  /**
   * Replaces the credentials that are due, in place or by a restart.
   * @returns the current instance of the program.
   */
  async #replace(program: SupervisedProgram, due: readonly ReplaceableCredential[]): Promise<SupervisedProgram> {
    const issued = await this.#issueNext(due);
    if (!issued.some((replacement) => this.#needsRestart(replacement))) {
      await this.#reload(program, issued);
      return program;
    }
    const nearlyDueReplacements = await this.#issueNext(
      this.#slots.filter((slot) => !due.includes(slot) && slot.isNearlyDue),
    );
    const replacements = [...issued, ...nearlyDueReplacements];
    // Prepare before stopping the program: a value that cannot be passed to it must not stop a working service.
    const startJob = await this.#attempt(replacements, () => this.#prepare(replacements));
    return startJob === undefined ? program : this.#restart(program, replacements, startJob);
  }

  /** Runs a step of a replacement. If it fails, or the run ends meanwhile, revokes the new credentials. */
  async #attempt<T>(replacements: readonly Replacement[], step: () => Promise<T>): Promise<T | undefined> {
    let cause: string | undefined;
    try {
      const result = this.#isEnding() ? undefined : await step();
      if (!this.#isEnding()) return result;
    } catch (error) {
      rethrowUnlessQuorateError(error);
      cause = error.message;
    }
    for (const { slot, next } of replacements) slot.reject(next, cause);
    return undefined;
  }

  async #restart(
    program: SupervisedProgram,
    replacements: readonly Replacement[],
    startJob: StartJob,
  ): Promise<SupervisedProgram> {
    this.#isRestarting = true;
    const expiresAt = Math.min(...replacements.map(({ slot }) => slot.expiresAt));
    // If a credential has already expired, allow the full grace period for the shutdown.
    const deadline = expiresAt > Date.now() ? expiresAt - MIN_KILL_DELAY_MS : Infinity;
    const killAt = Math.max(Math.min(deadline, Date.now() + STOP_GRACE_MS), Date.now() + MIN_KILL_DELAY_MS);
    program.stop(killAt, 'the program has not stopped: killing it');
    await program.ended;
    for (const { slot, next } of replacements) slot.replace(next, false);
    if (this.#isStopRequested) {
      this.#end();
      return program;
    }
    const newCredentials = replacements.map(({ next }) => next);
    const restarted = await this.#start(startJob, newCredentials);
    this.#request.say(`the program was restarted with a new credential for ${listNames(newCredentials)}`);
    return restarted;
  }

  #isEnding(): boolean {
    return this.#endController.signal.aborted;
  }

  async #reload(program: SupervisedProgram, issued: readonly Replacement[]): Promise<void> {
    const { policy, warn, say } = this.#request;
    const replacements: Replacement[] = [];
    // One at a time: a failure must not revoke a credential whose files the program already has.
    for (const replacement of issued) {
      const installed = await this.#attempt([replacement], () =>
        this.#install([replacement.next]).then(() => replacement),
      );
      if (installed !== undefined) replacements.push(installed);
    }
    if (replacements.length === 0) return;
    const stale = replacements.flatMap(({ slot, next }) => changedVariables(slot.credential, next));
    for (const { slot, next } of replacements) slot.replace(next, true);
    if (policy.reloadSignal !== undefined) program.job.kill(policy.reloadSignal);
    say(`the program has a new credential for ${listNames(replacements.map(({ next }) => next))}`);
    if (stale.length === 0) return;
    warn(`the running program keeps the old value of the variable ${stale.join(', ')}: only a restart can change it`);
  }

  async #monitorExpiries(): Promise<void> {
    const monitor = new CredentialExpiryMonitor(this.#request.policy, this.#request.warn);
    const { signal } = this.#endController;
    while (!signal.aborted) {
      const now = Date.now();
      for (const slot of this.#isRestarting ? [] : this.#slots) {
        const killAt = monitor.check(slot, now);
        if (killAt === undefined) continue;
        this.#program?.stop(killAt, 'the credential has expired, and the program is still running: killing it');
        this.#end();
        return;
      }
      const upcoming = this.#slots.flatMap(({ drainsAt, expiresAt }) => [drainsAt - now, expiresAt - now]);
      await systemClock.sleep(Math.min(TICK_MS, ...upcoming.filter((ms) => ms > 0)), signal);
    }
  }

  /** Ends supervision: nothing is replaced or restarted from now on. */
  #end(): void {
    this.#endController.abort();
    this.#wakeController.abort();
  }
}

const listNames = (credentials: readonly CredentialHeldByProgram[]): string =>
  credentials.map(({ name }) => name).join(', ');

function changedVariables(
  { variables: before }: CredentialHeldByProgram,
  { variables: after }: CredentialHeldByProgram,
): readonly string[] {
  return [...new Set([...before.keys(), ...after.keys()])].filter((name) => before.get(name) !== after.get(name));
}
