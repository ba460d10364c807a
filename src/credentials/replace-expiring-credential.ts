import { formatDuration } from '../core/duration.ts';
import { EXIT, rethrowUnlessQuorateError } from '../core/errors.ts';
import type { ChildProcessGroupExit } from '../core/programs/child-process-group.ts';
import { computeBackoffMs, type Clock } from '../core/retry.ts';
import {
  type CredentialState,
  type CredentialHeldByProgram,
  OrphanedLeaseError,
  type CredentialProvider,
  type RevocationResult,
} from './credential.ts';

/** The user's choices for credentials that change or expire. */
export interface CredentialReplacementPolicy {
  readonly onExpiry: 'term' | 'ignore' | 'restart' | 'replace';
  /** Sent to the program after a credential was replaced in place. */
  readonly reloadSignal?: NodeJS.Signals | undefined;
  readonly drainMs?: number | undefined;
  /** The interval for polling the server for changes and revocations. */
  readonly checkIntervalMs: number;
}

/** The revocations of one provider's credentials, oldest first. */
export interface CredentialRevocationReport extends Pick<CredentialHeldByProgram, 'kind' | 'name' | 'delivery'> {
  readonly revocations: readonly RevocationResult[];
  readonly replaced: number;
  /** The number of old revocations that were dropped to keep memory constant. */
  readonly omitted: number;
}

export const listFailedRevocations = (reports: readonly CredentialRevocationReport[]): readonly RevocationResult[] =>
  reports.flatMap(({ revocations }) => revocations.filter(({ state }) => state === 'failed'));

interface SlotOptions {
  readonly policy: CredentialReplacementPolicy;
  readonly clock: Clock;
  readonly warn: (text: string) => void;
  /** Called when the credential needs attention ahead of its schedule. */
  readonly wake: () => void;
}

const MAX_DEFAULT_DRAIN_MS = 30_000;
const MAX_REPORTED_REVOCATIONS = 100;
const BACKOFF = { firstDelayMs: 1_000, maxDelayMs: 30_000 };
/** The backoff while the program has no valid credential. It is shorter, to detect the end of an outage sooner. */
const EXPIRED_BACKOFF = { ...BACKOFF, maxDelayMs: 5_000 };
/** Limits the rate of issuance, however short the lifetimes that the server returns. */
const MIN_REPLACEMENT_INTERVAL_MS = 1_000;
const SLOW_ATTEMPT_MS = 5_000;
/** Leaves time to revoke a lease before the server does. */
const EXPIRY_MARGIN_MS = 1_000;

/** One provider's current credential, its schedule for replacement, and its predecessors. */
export class ReplaceableCredential {
  credential: CredentialHeldByProgram;
  state: CredentialState = 'current';

  readonly #provider: CredentialProvider;
  readonly #options: SlotOptions;
  readonly #endController = new AbortController();
  readonly #pendingRevocations = new Set<Promise<void>>();
  readonly #revocations: RevocationResult[] = [];
  #checkController = new AbortController();
  /** Consecutive attempts that did not produce a replacement. */
  #failures = 0;
  #attemptStartedAt = Infinity;
  #notBefore = 0;
  #lastReportedCause = '';
  #replaced = 0;
  #omitted = 0;

  constructor(provider: CredentialProvider, credential: CredentialHeldByProgram, options: SlotOptions) {
    this.#provider = provider;
    this.credential = credential;
    this.#options = options;
    this.#resetAndStartChecks();
  }

  get expiresAt(): number {
    return this.state === 'revoked' ? 0 : this.credential.lifetime.expiresAt;
  }

  /** How the credential is replaced before it expires, or undefined if it is not replaced. */
  get replacement(): 'in-place' | 'restart' | undefined {
    const { onExpiry, reloadSignal } = this.#options.policy;
    const { delivery } = this.credential;
    if (delivery === 'refreshed') return 'in-place';
    if (delivery === 'files' && (onExpiry === 'replace' || reloadSignal !== undefined)) return 'in-place';
    return onExpiry === 'restart' ? 'restart' : undefined;
  }

  /** The time at which to start stopping the program if the credential will expire without a replacement. */
  get drainsAt(): number {
    const { ttlMs } = this.credential.lifetime;
    // A credential renewed at half its TTL always has about half left, so the drain period must be shorter than that.
    const drainMs = Math.min(this.#options.policy.drainMs ?? Math.min(MAX_DEFAULT_DRAIN_MS, ttlMs / 4), 0.4 * ttlMs);
    return this.#timeBeforeExpiry(drainMs);
  }

  /** The time of the next attempt to replace the credential; Infinity if none is planned. */
  get dueAt(): number {
    if (this.state === 'changed') return this.#notBefore;
    return this.replacement === undefined ? Infinity : Math.max(this.#notBefore, this.#timeBeforeExpiry(this.#leadMs));
  }

  /** Whether the credential would soon cause another restart, and so should be replaced in the current restart. */
  get isNearlyDue(): boolean {
    const nearMs = this.#leadMs + 0.1 * this.credential.lifetime.ttlMs;
    return this.replacement === 'restart' && this.#options.clock.now() >= this.#timeBeforeExpiry(nearMs);
  }

  /** Whether the last attempt to replace the credential has failed, or the current one hangs. */
  get isReplacementFailing(): boolean {
    return this.#failures > 0 || this.#options.clock.now() - this.#attemptStartedAt > SLOW_ATTEMPT_MS;
  }

  get #leadMs(): number {
    const { delivery, lifetime } = this.credential;
    if (delivery === 'refreshed') return lifetime.ttlMs / 3;
    return Math.min(this.#options.policy.drainMs ?? Infinity, 0.4 * lifetime.ttlMs);
  }

  #timeBeforeExpiry(ms: number): number {
    if (this.expiresAt === Infinity) return Infinity;
    return this.expiresAt - (ms === Infinity ? 0 : ms);
  }

  /** Describes the credential's state for a warning. */
  describe(): string {
    const { name } = this.credential;
    if (this.state === 'changed') return `${name} has changed`;
    if (this.state === 'revoked') return `the credential for ${name} is no longer valid`;
    const remainingMs = this.expiresAt - this.#options.clock.now();
    return `the credential for ${name} ${remainingMs > 0 ? `expires in ${formatDuration(remainingMs / 1000)}` : 'has expired or was revoked'}`;
  }

  /**
   * Issues the replacement.
   * @returns undefined if none is needed or available. Throws only on a bug.
   */
  async issueNext(signal: AbortSignal): Promise<CredentialHeldByProgram | undefined> {
    this.#attemptStartedAt = this.#options.clock.now();
    try {
      return await this.#renewOrIssue(signal);
    } finally {
      this.#attemptStartedAt = Infinity;
    }
  }

  async #renewOrIssue(signal: AbortSignal): Promise<CredentialHeldByProgram | undefined> {
    const { clock } = this.#options;
    if (this.state === 'current') {
      // After an outage a renewal may succeed, which makes the replacement unnecessary.
      await this.credential.lifetime.renew?.();
      if (clock.now() < this.#timeBeforeExpiry(this.#leadMs) && !this.isNearlyDue) {
        this.#failures = 0;
        return undefined;
      }
    }
    try {
      // Use a short timeout, so that a hung server does not use up the time available for a failover.
      const timeout = Math.max(2_000, Math.min(10_000, this.#leadMs / 3));
      const next = await this.#provider({ signal, timeout, previous: { expiresAt: this.expiresAt } });
      if (this.state === 'changed' || next.lifetime.expiresAt > Math.max(this.expiresAt, clock.now())) return next;
      this.reject(next, 'the newly issued credential would not last longer than the current one');
      // A CA or a role limits the expiry, so an immediate retry would not help.
      this.#notBefore = Math.max(this.#notBefore, (clock.now() + this.expiresAt) / 2);
    } catch (error) {
      rethrowUnlessQuorateError(error);
      if (error instanceof OrphanedLeaseError) {
        this.#record({ state: 'expires', facts: { lease: 'unknown', revoked: 'unknown' }, left: [error.message] });
      }
      if (!signal.aborted)
        this.#recordFailure(
          error.exit === EXIT.denied && error.hint !== undefined ? `${error.message}. ${error.hint}` : error.message,
        );
    }
    return undefined;
  }

  /**
   * Revokes a replacement that was not delivered to the program.
   * @param cause if given, is reported, and a retry is scheduled.
   */
  reject(next: CredentialHeldByProgram, cause?: string): void {
    this.#scheduleRevocation(next, 0);
    if (cause !== undefined) this.#recordFailure(cause);
  }

  #recordFailure(cause: string): void {
    const { clock, warn } = this.#options;
    if (cause !== this.#lastReportedCause) warn(`${this.describe()}, and no replacement is available yet: ${cause}`);
    this.#lastReportedCause = cause;
    this.#failures += 1;
    const remainingMs = this.expiresAt - clock.now();
    const limitMs = remainingMs > 0 ? Math.max(MIN_REPLACEMENT_INTERVAL_MS / 2, remainingMs / 4) : Infinity;
    const delayMs = computeBackoffMs(remainingMs > 0 ? BACKOFF : EXPIRED_BACKOFF, this.#failures);
    this.#notBefore = clock.now() + Math.min(limitMs, delayMs);
  }

  /** Makes `next` the current credential. @param overlaps whether the running program may still use the old one. */
  replace(next: CredentialHeldByProgram, overlaps: boolean): void {
    const { credential: old, expiresAt } = this;
    // Revoking each certificate just before it expires would only lengthen the CRL.
    const revokeAt = old.delivery === 'refreshed' ? expiresAt + 1 : expiresAt - EXPIRY_MARGIN_MS;
    this.#scheduleRevocation(old, overlaps && expiresAt !== Infinity ? revokeAt : 0);
    this.credential = next;
    this.#replaced += 1;
    this.#resetAndStartChecks();
  }

  #resetAndStartChecks(): void {
    [this.state, this.#failures, this.#lastReportedCause] = ['current', 0, ''];
    this.#notBefore = this.#options.clock.now() + MIN_REPLACEMENT_INTERVAL_MS;
    this.#checkController.abort();
    this.#checkController = new AbortController();
    void this.#check(this.credential, this.#checkController.signal);
  }

  async #check({ name, check, changesAt = Infinity }: CredentialHeldByProgram, signal: AbortSignal): Promise<void> {
    if (check === undefined) return;
    const { clock, policy, warn, wake } = this.#options;
    const isAborted = (): boolean => signal.aborted;
    for (let reported = '', overdueChecks = 0; ;) {
      const untilChange = changesAt - clock.now();
      const delayMs = untilChange > 0 ? untilChange : computeBackoffMs(BACKOFF, (overdueChecks += 1));
      await clock.sleep(Math.min(policy.checkIntervalMs, delayMs), signal);
      if (isAborted()) return;
      try {
        const state = await check(signal);
        if (isAborted()) return;
        reported = '';
        if (state === 'current') continue;
        this.state = state;
        wake();
        return;
      } catch (error) {
        rethrowUnlessQuorateError(error);
        if (isAborted()) return;
        if (error.message !== reported)
          warn(`could not check ${name}; the program keeps its current credential: ${error.message}`);
        reported = error.message;
      }
    }
  }

  #scheduleRevocation(credential: CredentialHeldByProgram, revokeAt: number): void {
    const { clock } = this.#options;
    const { signal } = this.#endController;
    const revokeWhenDue = async (): Promise<void> => {
      while (clock.now() < revokeAt && !signal.aborted) await clock.sleep(revokeAt - clock.now(), signal);
      this.#record(await credential.revoke({ isLast: false }));
    };
    const pendingRevocation = revokeWhenDue().finally(() => this.#pendingRevocations.delete(pendingRevocation));
    this.#pendingRevocations.add(pendingRevocation);
  }

  #record(revocation: RevocationResult): void {
    if (this.#revocations.push(revocation) <= MAX_REPORTED_REVOCATIONS) return;
    // Never drop failures. Drop `proved` entries first and keep the latest `expires` ones, so the receipt stays
    // unproved.
    const findOldestIndex = (targetState: RevocationResult['state']): number =>
      this.#revocations.findIndex(({ state }) => state === targetState);
    const index = findOldestIndex('proved') >= 0 ? findOldestIndex('proved') : findOldestIndex('expires');
    if (index >= 0) this.#omitted += this.#revocations.splice(index, 1).length;
  }

  /** Revokes the current credential and all earlier ones. Throws only on a bug. */
  async end(program: ChildProcessGroupExit | undefined): Promise<CredentialRevocationReport> {
    this.#checkController.abort();
    this.#endController.abort();
    const { kind, name, delivery } = this.credential;
    const [last] = await Promise.all([this.credential.revoke({ isLast: true, program }), ...this.#pendingRevocations]);
    const earlier = await Promise.all(this.#revocations.map(async (one) => (await one.recheck?.()) ?? one));
    return { kind, name, delivery, revocations: [...earlier, last], replaced: this.#replaced, omitted: this.#omitted };
  }
}
