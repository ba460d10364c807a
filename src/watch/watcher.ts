import { parseAuditedRequest } from '../record/audit/requests-in-audit-log.ts';
import { AuditedKeyOperationTracker } from '../record/audit/rekey-and-generate-root-tracker.ts';
import { endpointPath } from '../vault/api/node-vault-commands.ts';
import { type AuditEntry, isForwardedToActiveNode } from '../vault/audit/entry.ts';
import type { AuditEntryWithTimestamp } from '../vault/audit/parser.ts';
import { AlertTracker } from './alerts.ts';
import type { Alert, WatchFinding } from './finding.ts';
import type { WatchRule, AuditLogSource } from './rule.ts';
import { PendingRequestBuffer } from './requests-awaiting-response.ts';

/**
 * The path of the canary requests, which `quorate watch` sends to verify audit logging. It needs no token, reveals
 * nothing without one, and is logged in plaintext (OpenBao 2.7, Vault 1.14).
 */
export const CANARY_PATH_PREFIX = endpointPath('readMountOfPath', { path: 'quorate-watch-' });

export const isCanaryRequest = ({ request }: AuditEntry): boolean => request.path.startsWith(CANARY_PATH_PREFIX);

const VAULT_OPERATION = /^sys\/(?:rekey|rekey-recovery-key|generate-root)\//;
/** Keys of additional state, stored with that of the rules. Their space avoids collisions with rule names. */
const OPERATIONS_STATE_KEY = 'operation starts';
const UNANSWERED_STATE_KEY = 'unanswered requests';

/** A watcher's saved state, as JSON. */
export interface WatcherState {
  readonly alerts: readonly Alert[];
  /** Each rule's state, by name. */
  readonly rules: Readonly<Record<string, unknown>>;
}

export interface WatcherOptions {
  readonly rules: Readonly<Record<string, WatchRule>>;
  /** Reports whether an exception in `quorate.yaml` covers a finding. */
  readonly isExpected?: (finding: WatchFinding) => boolean;
  /** Reports whether a ceremony explains a finding, or still may. The watcher then does not report it. */
  readonly isRecorded?: (finding: WatchFinding, entry: AuditEntry) => boolean;
  readonly tell: (alert: Alert) => void;
}

/** Passes every entry to the rules, and reports each alert once when it opens and once when it is resolved. */
export class AuditLogWatcher {
  readonly #rules: Readonly<Record<string, WatchRule>>;
  readonly #allRules: readonly WatchRule[];
  readonly #canaryRules: readonly WatchRule[];
  readonly #alerts: AlertTracker;
  readonly #operations = new AuditedKeyOperationTracker();
  readonly #pendingRequests = new PendingRequestBuffer((timed, source) => {
    this.#evaluate(timed, source);
  });
  readonly #isExpected: (finding: WatchFinding) => boolean;
  readonly #isRecorded: (finding: WatchFinding, entry: AuditEntry) => boolean;
  readonly #onAlert: (alert: Alert) => void;

  constructor(
    { rules, isExpected = () => false, isRecorded = () => false, tell }: WatcherOptions,
    state?: WatcherState,
  ) {
    this.#rules = rules;
    this.#allRules = Object.values(rules);
    this.#canaryRules = this.#allRules.filter(({ hearsCanaries = false }) => hearsCanaries);
    this.#isExpected = isExpected;
    this.#isRecorded = isRecorded;
    this.#onAlert = tell;
    this.#alerts = new AlertTracker(state?.alerts);
    this.#operations.restore(state?.rules[OPERATIONS_STATE_KEY]);
    for (const [name, rule] of Object.entries(rules)) {
      if (state?.rules[name] !== undefined) rule.restore?.(state.rules[name]);
    }
    this.#pendingRequests.restore(state?.rules[UNANSWERED_STATE_KEY], Date.now());
  }

  /** @param now the clock by which responses become overdue: that of `pass` while logs are followed. */
  see(timed: AuditEntryWithTimestamp, source: AuditLogSource, now = timed.at): void {
    this.#pendingRequests.expire(now);
    this.#pendingRequests.add(timed, source, now);
  }

  /** Evaluates the requests that still wait for a response, at the end of the input. */
  finish(): void {
    this.#pendingRequests.expire(Infinity);
  }

  #evaluate({ entry: logged, at }: AuditEntryWithTimestamp, source: AuditLogSource): void {
    if (isForwardedToActiveNode(logged)) return;
    const entry = this.#withOperationStart(logged, source);
    // quorate's own canary requests must not count as rejected requests.
    const rules = isCanaryRequest(entry) ? this.#canaryRules : this.#allRules;
    const report = (finding: WatchFinding): void => {
      if (!this.#isRecorded(finding, entry)) this.report(finding);
    };
    for (const rule of rules) rule.see(entry, at, report, source);
  }

  #withOperationStart(entry: AuditEntry, { log }: AuditLogSource): AuditEntry {
    const call = VAULT_OPERATION.test(entry.request.path) ? parseAuditedRequest(entry) : undefined;
    const operationStart = call === undefined ? undefined : this.#operations.track(call, log);
    return operationStart === undefined ? entry : { ...entry, operationStart };
  }

  readonly report = (finding: WatchFinding): void => {
    if (this.#isExpected(finding)) return;
    for (const alert of this.#alerts.report(finding)) this.#onAlert(alert);
  };

  /** Resolves a rule's alert for a subject. */
  resolve(rule: string, subject: string, at: number): void {
    const alert = this.#alerts.resolve(rule, subject, at);
    if (alert !== undefined) this.#onAlert(alert);
  }

  /** Evaluates overdue requests, and resolves alerts that have been quiet. @param now in milliseconds since 1970. */
  pass(now: number): void {
    this.#pendingRequests.expire(now);
    for (const alert of this.#alerts.pass(now)) this.#onAlert(alert);
  }

  get open(): readonly Alert[] {
    return this.#alerts.open;
  }

  save(): WatcherState {
    const stateful: Record<string, Pick<WatchRule, 'save'>> = {
      ...this.#rules,
      [OPERATIONS_STATE_KEY]: this.#operations,
      [UNANSWERED_STATE_KEY]: this.#pendingRequests,
    };
    const rules = Object.entries(stateful).map(([name, rule]) => [name, rule.save?.()] as const);
    return { alerts: this.#alerts.open, rules: Object.fromEntries(rules.filter(([, saved]) => saved !== undefined)) };
  }
}
