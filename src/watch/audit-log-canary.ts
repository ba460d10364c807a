import { randomBytes } from 'node:crypto';
import * as v from 'valibot';
import { isQuorateError } from '../core/errors.ts';
import type { AuditEntry } from '../vault/audit/entry.ts';
import type { Peer } from '../vault/cluster/peer.ts';
import { CANARY_PATH_PREFIX } from './watcher.ts';
import type { WatchBackgroundTask } from './follow/follow.ts';
import type { AlertRuleTemplate, WatchRule } from './rule.ts';

/** Interval between canary requests. */
const CANARY_INTERVAL_MS = 60_000;
/** Time within which a canary request must appear in a log. */
const LOG_ARRIVAL_TIMEOUT_MS = 20_000;
const REQUEST_TIMEOUT_MS = 5000;

const ADVICE: AlertRuleTemplate = {
  rule: 'audit-silent',
  severity: 'critical',
  why: 'The server responds, but its requests reach none of the watched audit logs. With auditing disabled, an attacker can act undetected.',
  next: "Compare the server's audit devices with the reviewed configuration, and find out who changed them.",
};

/**
 * Periodically sends each peer a request that must appear in an audit log, because a server does not report a lost
 * audit device. A peer whose requests have never appeared is assumed to log elsewhere, and is only passed to
 * `onUnwatched`.
 */
export class AuditLogCanary implements WatchRule {
  readonly hearsCanaries = true;
  readonly #peers: readonly Peer[];
  readonly #signal: AbortSignal;
  readonly #onUnwatched: (peer: string) => void;
  /** Canary requests that are not in any log yet, by path. */
  readonly #pending = new Map<string, { readonly peer: string; readonly sent: number }>();
  /** The peers whose log is followed. */
  readonly #watched = new Set<string>();
  readonly #recentlyLogged = new Set<string>();
  readonly #unwatched = new Set<string>();
  #nextCanaryAt = 0;

  constructor(peers: readonly Peer[], signal: AbortSignal, onUnwatched: (peer: string) => void) {
    this.#peers = peers;
    this.#signal = signal;
    this.#onUnwatched = onUnwatched;
  }

  see({ request }: AuditEntry): void {
    const canary = this.#pending.get(request.path);
    if (canary === undefined) return;
    this.#pending.delete(request.path);
    this.#watched.add(canary.peer);
    this.#recentlyLogged.add(canary.peer);
  }

  save(): unknown {
    return [...this.#watched];
  }

  restore(saved: unknown): void {
    const parsed = v.safeParse(v.array(v.string()), saved);
    if (parsed.success) for (const peer of parsed.output) this.#watched.add(peer);
  }

  readonly beside: WatchBackgroundTask = async (watcher, now) => {
    for (const peer of this.#recentlyLogged) watcher.resolve(ADVICE.rule, peer, now);
    this.#recentlyLogged.clear();
    for (const [path, { peer, sent }] of this.#pending) {
      if (now - sent < LOG_ARRIVAL_TIMEOUT_MS) continue;
      this.#pending.delete(path);
      if (this.#watched.has(peer)) {
        watcher.report({
          ...ADVICE,
          subject: peer,
          what: `a test request to ${peer} did not appear in any watched audit log`,
          releasedWhat: `a request to ${peer} is in no log that is followed`,
          at: now,
        });
      } else if (!this.#unwatched.has(peer)) {
        this.#unwatched.add(peer);
        this.#onUnwatched(peer);
      }
    }
    if (now < this.#nextCanaryAt || this.#signal.aborted) return;
    this.#nextCanaryAt = now + CANARY_INTERVAL_MS;
    await Promise.all(this.#peers.map((peer) => this.#send(peer)));
  };

  async #send(peer: Peer): Promise<void> {
    const path = `${CANARY_PATH_PREFIX}${randomBytes(8).toString('hex')}`;
    const session = peer.session();
    try {
      // Register the request before sending it: the log entry may arrive before the response.
      this.#pending.set(path, { peer: peer.name, sent: Date.now() });
      const options = { timeout: REQUEST_TIMEOUT_MS, signal: this.#signal, impatient: true };
      const { status } = await session.request('GET', path, undefined, options);
      // A sealed or unreachable server logs nothing. Other rules report that.
      if (status === 503) this.#pending.delete(path);
    } catch (error) {
      this.#pending.delete(path);
      if (!isQuorateError(error)) throw error;
    } finally {
      session.close();
    }
  }
}
