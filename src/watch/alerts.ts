import type { Alert, WatchFinding } from './finding.ts';
import { sanitiseLogText } from '../core/sanitise-log-text.ts';

/** Keeps an attacker who logs in under many names from flooding the alerts or exhausting memory. */
const MAX_OPEN_ALERTS_PER_RULE = 200;
const OTHERS = 'others';

/** Groups findings into alerts: one per rule and subject, from its first finding until it is resolved. */
export class AlertTracker {
  readonly #open = new Map<string, Alert>();
  readonly #counts = new Map<string, number>();

  /** @param open the alerts that were open when the state was saved. */
  constructor(open: readonly Alert[] = []) {
    for (const alert of open) this.#openAlert(getAlertKey(alert.finding), alert);
  }

  /** @returns the events to report: a newly opened alert, preceded by its expired predecessor, if any. */
  report(rawFinding: WatchFinding): readonly Alert[] {
    const finding = this.#groupOverflow(sanitiseFinding(rawFinding));
    const key = getAlertKey(finding);
    const open = this.#open.get(key);
    const { at } = finding;
    if (open !== undefined && !hasAlertExpired(open, at)) {
      const isLater = at >= open.last;
      this.#open.set(key, {
        ...open,
        finding: isLater ? finding : open.finding,
        last: Math.max(open.last, at),
        count: open.count + 1,
      });
      return [];
    }
    const alert: Alert = { state: 'opened', finding, first: at, last: at, count: 1 };
    const resolved = open === undefined ? [] : [this.#closeAlert(key, open)];
    this.#openAlert(key, alert);
    return [...resolved, alert];
  }

  /** Resolves an alert at a rule's request. Returns undefined if it was not open. */
  resolve(rule: string, subject: string, at: number): Alert | undefined {
    const key = getAlertKey({ rule, subject });
    const open = this.#open.get(key);
    return open === undefined ? undefined : { ...this.#closeAlert(key, open), last: Math.max(open.last, at) };
  }

  /** Resolves and returns the alerts whose quiet period has passed. */
  pass(now: number): readonly Alert[] {
    return [...this.#open]
      .filter(([, alert]) => hasAlertExpired(alert, now))
      .map(([key, alert]) => this.#closeAlert(key, alert));
  }

  /** The open alerts, each with its latest finding. */
  get open(): readonly Alert[] {
    return [...this.#open.values()];
  }

  #openAlert(key: string, alert: Alert): void {
    const { rule } = alert.finding;
    this.#open.set(key, alert);
    this.#counts.set(rule, (this.#counts.get(rule) ?? 0) + 1);
  }

  #closeAlert(key: string, alert: Alert): Alert {
    const { rule } = alert.finding;
    this.#open.delete(key);
    this.#counts.set(rule, (this.#counts.get(rule) ?? 1) - 1);
    return { ...alert, state: 'resolved' };
  }

  #groupOverflow(finding: WatchFinding): WatchFinding {
    const isFull =
      (this.#counts.get(finding.rule) ?? 0) >= MAX_OPEN_ALERTS_PER_RULE && !this.#open.has(getAlertKey(finding));
    // A flood of warnings must not hide a critical finding.
    return isFull ? { ...finding, subject: `${OTHERS} ${finding.severity}` } : finding;
  }
}

const getAlertKey = ({ rule, subject }: Pick<WatchFinding, 'rule' | 'subject'>): string => `${rule}\n${subject}`;

const hasAlertExpired = ({ finding, last }: Alert, now: number): boolean =>
  finding.quiet !== undefined && now - last > finding.quiet * 1000;

/**
 * Sanitises a finding's text. The subject is unchanged: it is only compared, never shown. `releasedWhat` is dropped,
 * since only exceptions need it.
 */
function sanitiseFinding({ releasedWhat: _, ...finding }: WatchFinding): WatchFinding {
  const { who, from, what, labels, request } = finding;
  return {
    ...finding,
    what: sanitiseLogText(what),
    ...(who === undefined ? {} : { who: sanitiseLogText(who) }),
    ...(from === undefined ? {} : { from: sanitiseLogText(from) }),
    ...(request === undefined ? {} : { request: { ...request, path: sanitiseLogText(request.path) } }),
    ...(labels === undefined
      ? {}
      : { labels: Object.fromEntries(Object.entries(labels).map(([name, value]) => [name, sanitiseLogText(value)])) }),
  };
}
