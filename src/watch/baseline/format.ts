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
  all: readonly IdentityBaselineSummary[],
  who: readonly string[],
): IdentityBaselineSummary[] =>
  all.filter(({ id, name }) => who.some((one) => id === one || name.toLowerCase().includes(one.toLowerCase())));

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
export function formatBaselineOverview(all: readonly IdentityBaselineSummary[]): string[] {
  if (all.length === 0)
    return ['No usage baseline yet: each identity needs one day of logs, and the full baseline needs two weeks.'];
  const people = [...groupBaselinesByIdentity(all).values()];
  const busiest = people
    .toSorted((one, other) => sumTypicalPeaks(other) - sumTypicalPeaks(one))
    .slice(0, MAX_LISTED_IDENTITIES);
  const rows = busiest.map((normals) => [
    truncateName(normals[0]?.name ?? ''),
    ...REQUEST_KINDS.map((kind) => formatBaselineCell(normals.find((one) => one.kind === kind))),
  ]);
  const rest = people.length - busiest.length;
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
  all: readonly IdentityBaselineSummary[],
): ReadonlyMap<string, readonly IdentityBaselineSummary[]> => Map.groupBy(all, ({ id }) => id);

/** Formats one identity's baseline, with its thresholds over the week. */
export function formatWeeklyBaseline(normals: readonly IdentityBaselineSummary[]): string[] {
  const [first] = normals;
  if (first === undefined) return [];
  return [truncateName(first.name, 78), ...normals.flatMap((normal) => ['', ...formatRequestKind(normal)])];
}

function formatRequestKind({ kind, days, usual, limits }: IdentityBaselineSummary): string[] {
  const [lowest, highest] = [Math.min(...limits), Math.max(...limits)];
  const isFlat = lowest > 0.8 * highest;
  const above = isFlat ? `alerts above ${highest}` : 'alerts above';
  const seen = `  seen on ${formatCount(days, 'day', 'days')}; typical peak ${usual} per ten minutes, ${above}`;
  if (isFlat) return [TITLES[kind], seen];
  const hours = Array.from({ length: 8 }, (_, index) => (index * 3).toString().padEnd(6)).join('');
  const week = DAYS.map((day, index) => {
    const ofDay = limits.slice(index * 24, index * 24 + 24);
    return `  ${day}  ${ofDay.map((limit) => formatBar((limit - lowest) / (highest - lowest)).repeat(2)).join('')}`;
  });
  const scale = `       ${formatBar(0)} ${lowest}   ${formatBar(1)} ${highest}`;
  return [TITLES[kind], seen, `  UTC  ${hours.trimEnd()}`, ...week, scale];
}

const formatBar = (height: number): string => BARS[Math.round(height * (BARS.length - 1))] ?? '';

const formatBaselineCell = (normal: IdentityBaselineSummary | undefined): string =>
  normal === undefined ? '-' : `${normal.usual} / ${Math.max(...normal.limits)}`;

const sumTypicalPeaks = (normals: readonly IdentityBaselineSummary[]): number =>
  normals.reduce((sum, { usual }) => sum + usual, 0);

function truncateName(name: string, longest = 30): string {
  const text = sanitiseLogText(name);
  return text.length > longest ? `${text.slice(0, longest - 1)}…` : text;
}
