import { formatCount, formatTable } from '../../core/text-layout.ts';
import { sanitiseLogText } from '../../core/sanitise-log-text.ts';
import type { IdentityBaselineSummary } from './baseline.ts';
import { type RequestKind, REQUEST_KINDS } from './request-kinds.ts';

const DAYS = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun'];
const BARS = '▁▂▃▄▅▆▇█';
/** Limit for the overview, which is shown if no identity is named. */
const MAX_LISTED_IDENTITIES = 20;

const TITLES: Readonly<Record<RequestKind, string>> = {
  secrets: 'Secrets read for the first time',
  credentials: 'Credentials issued',
  logins: 'Logins',
  refusals: 'Refused requests',
};

/** Selects identities by ID or by part of their name. */
export const filterBaselinesByIdentity = (
  baselines: readonly IdentityBaselineSummary[],
  names: readonly string[],
): IdentityBaselineSummary[] =>
  baselines.filter(({ id, name }) => names.some((one) => id === one || name.toLowerCase().includes(one.toLowerCase())));

/** Converts a baseline to its JSON output form. `limits` has the hourly thresholds from Monday 0:00 UTC. */
export const formatBaselineJson = ({
  id,
  name,
  kind,
  days,
  usual,
  limits,
}: IdentityBaselineSummary): Record<string, unknown> => ({
  ...{ id, name: sanitiseLogText(name), kind, days, usual, limits },
});

/** Formats a table of the busiest identities, with each one's typical ten-minute peak and highest threshold. */
export function formatBaselineOverview(baselines: readonly IdentityBaselineSummary[]): string[] {
  if (baselines.length === 0)
    return ['No usage baseline yet: each identity needs one day of logs, and the full baseline needs two weeks.'];
  const identities = [...groupBaselinesByIdentity(baselines).values()];
  const busiest = identities
    .toSorted((one, other) => sumTypicalPeaks(other) - sumTypicalPeaks(one))
    .slice(0, MAX_LISTED_IDENTITIES);
  const rows = busiest.map((baselines) => [
    truncateName(baselines[0]?.name ?? ''),
    ...REQUEST_KINDS.map((kind) => formatBaselineCell(baselines.find((one) => one.kind === kind))),
  ]);
  const rest = identities.length - busiest.length;
  return [
    'Requests per ten minutes: typical peak / alert threshold',
    '',
    ...formatTable(rows, ['who', ...REQUEST_KINDS]),
    ...(rest > 0
      ? ['', `and ${formatCount(rest, 'other', 'others')}: run quorate watch --explain NAME to see one`]
      : []),
  ];
}

export const groupBaselinesByIdentity = (
  baselines: readonly IdentityBaselineSummary[],
): ReadonlyMap<string, readonly IdentityBaselineSummary[]> => Map.groupBy(baselines, ({ id }) => id);

/** Formats one identity's baseline, with its thresholds over the week. */
export function formatWeeklyBaseline(baselines: readonly IdentityBaselineSummary[]): string[] {
  const [first] = baselines;
  if (first === undefined) return [];
  return [truncateName(first.name, 78), ...baselines.flatMap((baseline) => ['', ...formatRequestKind(baseline)])];
}

function formatRequestKind({ kind, days, usual, limits }: IdentityBaselineSummary): string[] {
  const [lowest, highest] = [Math.min(...limits), Math.max(...limits)];
  const isFlat = lowest > 0.8 * highest;
  const thresholdText = isFlat ? `alerts above ${highest}` : 'alerts above';
  const summary = `  seen on ${formatCount(days, 'day', 'days')}; typical peak ${usual} per ten minutes, ${thresholdText}`;
  if (isFlat) return [TITLES[kind], summary];
  const hours = Array.from({ length: 8 }, (_, index) => (index * 3).toString().padEnd(6)).join('');
  const week = DAYS.map((day, index) => {
    const dayLimits = limits.slice(index * 24, index * 24 + 24);
    return `  ${day}  ${dayLimits.map((limit) => formatBar((limit - lowest) / (highest - lowest)).repeat(2)).join('')}`;
  });
  const scale = `       ${formatBar(0)} ${lowest}   ${formatBar(1)} ${highest}`;
  return [TITLES[kind], summary, `  UTC  ${hours.trimEnd()}`, ...week, scale];
}

const formatBar = (height: number): string => BARS[Math.round(height * (BARS.length - 1))] ?? '';

const formatBaselineCell = (baseline: IdentityBaselineSummary | undefined): string =>
  baseline === undefined ? '-' : `${baseline.usual} / ${Math.max(...baseline.limits)}`;

const sumTypicalPeaks = (baselines: readonly IdentityBaselineSummary[]): number =>
  baselines.reduce((sum, { usual }) => sum + usual, 0);

function truncateName(name: string, maxLength = 30): string {
  const text = sanitiseLogText(name);
  return text.length > maxLength ? `${text.slice(0, maxLength - 1)}…` : text;
}
