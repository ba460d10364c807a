import { type AuditEntry, isAuditEntry, redactAuditEntry } from '../vault/audit/entry.ts';
import type { AuditEntryWithTimestamp } from '../vault/audit/parser.ts';
import { isRecord } from '../vault/responses/field-reader.ts';
import type { AuditLogSource } from './rule.ts';

/** Longer than the servers' default `max_request_duration` of 90 s. */
const RESPONSE_TIMEOUT_MS = 120_000;
/** A device that is disabled logs the request to disable it, and no response. */
const AUDIT_DEVICE_TIMEOUT_MS = 3000;
const MAX_PENDING_REQUESTS = 5000;

interface PendingRequest extends AuditEntryWithTimestamp {
  readonly source: AuditLogSource;
  readonly deadline: number;
}

/**
 * Holds each request until its response arrives, which repeats it with the result. A request that gets no response is
 * evaluated by itself: the server may have executed it, and then stopped or lost its audit device.
 */
export class PendingRequestBuffer {
  readonly #pending = new Map<string, PendingRequest>();
  readonly #evaluate: (timed: AuditEntryWithTimestamp, source: AuditLogSource) => void;
  #nextDeadline = Infinity;

  constructor(evaluate: (timed: AuditEntryWithTimestamp, source: AuditLogSource) => void) {
    this.#evaluate = evaluate;
  }

  /** @param now in milliseconds, by the same clock as in `expire`. */
  add(timed: AuditEntryWithTimestamp, source: AuditLogSource, now: number): void {
    const { entry, at } = timed;
    const { id = '', path } = entry.request;
    if (entry.type === 'response') this.#pending.delete(id);
    if (entry.type === 'response' || id === '' || isNeverAnswered(entry)) {
      this.#evaluate(timed, source);
      return;
    }
    const deadline = now + (path.startsWith('sys/audit/') ? AUDIT_DEVICE_TIMEOUT_MS : RESPONSE_TIMEOUT_MS);
    this.#pending.set(id, { entry, at, source, deadline });
    this.#nextDeadline = Math.min(this.#nextDeadline, deadline);
    if (this.#pending.size <= MAX_PENDING_REQUESTS) return;
    const [oldest] = this.#pending;
    if (oldest !== undefined) this.#release(...oldest);
  }

  /** Evaluates the requests whose response is overdue; all of them if `now` is infinite. */
  expire(now: number): void {
    if (now < this.#nextDeadline) return;
    this.#nextDeadline = Infinity;
    for (const [id, request] of this.#pending) {
      if (request.deadline <= now) this.#release(id, request);
      else this.#nextDeadline = Math.min(this.#nextDeadline, request.deadline);
    }
  }

  /** Saves the pending requests, because the saved log position is already past them. */
  save(): unknown {
    return [...this.#pending.values()].map(({ entry, source }) => ({
      entry: redactAuditEntry(entry),
      log: source.log,
    }));
  }

  restore(saved: unknown, now: number): void {
    for (const one of Array.isArray(saved) ? saved : []) {
      if (!isRecord(one) || !isAuditEntry(one['entry']) || typeof one['log'] !== 'string') continue;
      this.add({ entry: one['entry'], at: Date.parse(one['entry'].time) }, { log: one['log'] }, now);
    }
  }

  #release(id: string, { entry, at, source }: PendingRequest): void {
    this.#pending.delete(id);
    this.#evaluate({ entry, at }, source);
  }
}

/** A seal, a step-down, and a request that a quota refuses have no response in the log. */
const isNeverAnswered = ({ request, error = '' }: AuditEntry): boolean =>
  request.path === 'sys/seal' || request.path === 'sys/step-down' || error.endsWith('quota exceeded');
