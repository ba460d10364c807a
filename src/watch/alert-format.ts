import { createHash } from 'node:crypto';
import { omitUndefined } from '../core/omit-undefined.ts';
import { wrapWithHangingIndent } from '../core/text-layout.ts';
import type { Alert, WatchFinding, AlertSeverity } from './finding.ts';

/** The manual page that explains the rules, with one section per rule name. */
const MANUAL = 'docs/watch.md';

/** Converts an alert to its JSON output form. */
export function formatAlertJson(
  { state, finding, first, last, count }: Alert,
  manual = MANUAL,
): Record<string, unknown> {
  const { rule, severity, who, from, what, why, next, labels, request } = finding;
  return {
    id: computeAlertId(finding, first),
    state,
    rule,
    severity,
    what,
    ...omitUndefined({ who, from }),
    ...request,
    first: new Date(first).toISOString(),
    last: new Date(last).toISOString(),
    count,
    why,
    next,
    runbook: `${manual}#${rule}`,
    ...omitUndefined({ labels }),
  };
}

/** Computes an ID that stays the same when the alert is resolved or reported again. */
function computeAlertId({ rule, subject }: WatchFinding, first: number): string {
  return createHash('sha256')
    .update(JSON.stringify([rule, subject, first]))
    .digest('hex')
    .slice(0, 16);
}

/** Terminal colours, or identity functions. */
interface Colours {
  bad(text: string): string;
  warn(text: string): string;
  dim(text: string): string;
}

const COLOUR: Readonly<Record<AlertSeverity, keyof Colours>> = { critical: 'bad', warning: 'warn', info: 'dim' };

const ORDER: readonly AlertSeverity[] = ['critical', 'warning', 'info'];

/** Formats alerts for 80 columns, most severe first. Each rule is explained once, followed by its findings. */
export function formatAlertReport(alerts: readonly Alert[], colours: Colours): string[] {
  const groups = Map.groupBy(alerts, ({ finding: { rule, severity } }) => `${rule} ${severity}`);
  const severityRank = ([first]: readonly Alert[]): number => ORDER.indexOf(first?.finding.severity ?? 'info');
  const sorted = [...groups.values()].toSorted((one, other) => severityRank(one) - severityRank(other));
  return sorted.flatMap((group) => [
    ...group.slice(0, 1).flatMap(({ finding }) => formatRuleHeading(finding, colours)),
    ...group.flatMap(formatAlertDetails),
    '',
  ]);
}

/** Formats a single alert event. */
export function formatAlertEvent(alert: Alert, colours: Colours): string[] {
  if (alert.state === 'opened') return [...formatRuleHeading(alert.finding, colours), ...formatAlertDetails(alert), ''];
  return [...wrapWithHangingIndent(`${'resolved'.padEnd(8)}  `, `${alert.finding.rule}: ${alert.finding.what}`), ''];
}

function formatRuleHeading({ rule, severity, why, next }: WatchFinding, colours: Colours): string[] {
  return [
    ...wrapWithHangingIndent(`${colours[COLOUR[severity]](severity.toUpperCase().padEnd(8))}  `, `${rule}: ${why}`),
    ...wrapWithHangingIndent(`${INDENT}-> `, next),
  ];
}

function formatAlertDetails({ finding, first, last, count }: Alert): string[] {
  const { who, from, what } = finding;
  const times = count === 1 ? [] : [`${count} times until ${formatUtcTime(last)}`];
  const client = who ?? (from === undefined ? [] : 'unauthenticated');
  const rest = [...times, client, from === undefined ? [] : `from ${from}`].flat().join(', ');
  return [
    ...wrapWithHangingIndent(`${formatUtcTime(first)}  `, what),
    ...(rest === '' ? [] : wrapWithHangingIndent(' '.repeat(21), rest)),
  ];
}

const INDENT = ' '.repeat(10);

/** Formats a time in UTC, like the logs. */
const formatUtcTime = (at: number): string => new Date(at).toISOString().slice(0, 19).replace('T', ' ');
