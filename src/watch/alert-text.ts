import { createHash } from 'node:crypto';
import { defined } from '../core/defined.ts';
import { hangingLines } from '../core/layout.ts';
import type { Alert, Finding, Severity } from './finding.ts';

/** Where the manual explains the rules, each under its name. */
const MANUAL = 'docs/watch.md';

/** An alert as programs get it. */
export function alertJson({ state, finding, first, last, count }: Alert, manual = MANUAL): Record<string, unknown> {
  const { rule, severity, who, from, what, why, next, labels, request } = finding;
  return {
    id: idOf(finding, first),
    state,
    rule,
    severity,
    what,
    ...defined({ who, from }),
    ...request,
    first: new Date(first).toISOString(),
    last: new Date(last).toISOString(),
    count,
    why,
    next,
    runbook: `${manual}#${rule}`,
    ...defined({ labels }),
  };
}

/** The same when it is resolved, and should it ever be told twice. */
function idOf({ rule, subject }: Finding, first: number): string {
  return createHash('sha256')
    .update(JSON.stringify([rule, subject, first]))
    .digest('hex')
    .slice(0, 16);
}

/** The colours of a terminal, or none. */
interface Colours {
  bad(text: string): string;
  warn(text: string): string;
  dim(text: string): string;
}

const COLOUR: Readonly<Record<Severity, keyof Colours>> = { critical: 'bad', warning: 'warn', info: 'dim' };

const ORDER: readonly Severity[] = ['critical', 'warning', 'info'];

/** Alerts as people read them, in 80 columns: the worst first, what each rule means once, and under it what it found. */
export function alertLines(alerts: readonly Alert[], colours: Colours): string[] {
  const groups = Map.groupBy(alerts, ({ finding: { rule, severity } }) => `${rule} ${severity}`);
  const worst = ([first]: readonly Alert[]): number => ORDER.indexOf(first?.finding.severity ?? 'info');
  const sorted = [...groups.values()].toSorted((one, other) => worst(one) - worst(other));
  return sorted.flatMap((group) => [
    ...group.slice(0, 1).flatMap(({ finding }) => ruleLines(finding, colours)),
    ...group.flatMap(whatLines),
    '',
  ]);
}

/** One alert as it comes. */
export function eventLines(alert: Alert, colours: Colours): string[] {
  if (alert.state === 'opened') return [...ruleLines(alert.finding, colours), ...whatLines(alert), ''];
  return [...hangingLines(`${'resolved'.padEnd(8)}  `, `${alert.finding.rule}: ${alert.finding.what}`), ''];
}

function ruleLines({ rule, severity, why, next }: Finding, colours: Colours): string[] {
  return [
    ...hangingLines(`${colours[COLOUR[severity]](severity.toUpperCase().padEnd(8))}  `, `${rule}: ${why}`),
    ...hangingLines(`${INDENT}-> `, next),
  ];
}

function whatLines({ finding, first, last, count }: Alert): string[] {
  const { who, from, what } = finding;
  const times = count === 1 ? [] : [`${count} times until ${showTime(last)}`];
  const whose = who ?? (from === undefined ? [] : 'unauthenticated');
  const rest = [...times, whose, from === undefined ? [] : `from ${from}`].flat().join(', ');
  return [...hangingLines(`${showTime(first)}  `, what), ...(rest === '' ? [] : hangingLines(' '.repeat(21), rest))];
}

const INDENT = ' '.repeat(10);

/** In UTC, as the logs have it. */
const showTime = (at: number): string => new Date(at).toISOString().slice(0, 19).replace('T', ' ');
