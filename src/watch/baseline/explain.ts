import { counted, tableLines } from '../../core/layout.ts';
import { printable } from '../printable.ts';
import type { Normal } from './baseline.ts';
import { type Kind, KINDS } from './kinds.ts';

const DAYS = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun'];
const BARS = '▁▂▃▄▅▆▇█';
/** So many identities are shown when nobody asks for one. */
const MOST = 20;

const TITLES: Readonly<Record<Kind, string>> = {
  secrets: 'Secrets read for the first time',
  credentials: 'Credentials issued',
  logins: 'Logins',
  refusals: 'Refused requests',
};

/** The identities that somebody asks for: by what they are known by, or a part of their names. */
export const matching = (all: readonly Normal[], who: readonly string[]): Normal[] =>
  all.filter(({ id, name }) => who.some((one) => id === one || name.toLowerCase().includes(one.toLowerCase())));

/** For programs: from Monday 0:00 UTC on, an alert comes above `limits`. */
export const normalJson = ({ id, name, kind, days, usual, limits }: Normal): Record<string, unknown> => ({
  ...{ id, name: printable(name), kind, days, usual, limits },
});

/** What is normal for all, the busiest first: what each comes to in ten minutes on most days, and the highest that is normal. */
export function overviewLines(all: readonly Normal[]): string[] {
  if (all.length === 0)
    return ['No baseline yet: each identity needs one day of logs, and the full baseline needs two weeks.'];
  const people = [...byId(all).values()];
  const busiest = people.toSorted((one, other) => sumOf(other) - sumOf(one)).slice(0, MOST);
  const rows = busiest.map((normals) => [
    shortened(normals[0]?.name ?? ''),
    ...KINDS.map((kind) => cellOf(normals.find((one) => one.kind === kind))),
  ]);
  const rest = people.length - busiest.length;
  return [
    'Requests per ten minutes: typical peak / alert threshold',
    '',
    ...tableLines(rows, ['who', ...KINDS]),
    ...(rest > 0 ? ['', `and ${counted(rest, 'other', 'others')}: run quorate watch --explain NAME to see one`] : []),
  ];
}

export const byId = (all: readonly Normal[]): ReadonlyMap<string, readonly Normal[]> =>
  Map.groupBy(all, ({ id }) => id);

/** What is normal for one identity, with its week. */
export function weekLines(normals: readonly Normal[]): string[] {
  const [first] = normals;
  if (first === undefined) return [];
  return [shortened(first.name, 78), ...normals.flatMap((normal) => ['', ...kindLines(normal)])];
}

function kindLines({ kind, days, usual, limits }: Normal): string[] {
  const [lowest, highest] = [Math.min(...limits), Math.max(...limits)];
  const isFlat = lowest > 0.8 * highest;
  const above = isFlat ? `alerts above ${highest}` : 'alerts above';
  const seen = `  seen on ${counted(days, 'day', 'days')}; typical peak ${usual} per ten minutes, ${above}`;
  if (isFlat) return [TITLES[kind], seen];
  const hours = Array.from({ length: 8 }, (_, index) => (index * 3).toString().padEnd(6)).join('');
  const week = DAYS.map((day, index) => {
    const ofDay = limits.slice(index * 24, index * 24 + 24);
    return `  ${day}  ${ofDay.map((limit) => barOf((limit - lowest) / (highest - lowest)).repeat(2)).join('')}`;
  });
  const scale = `       ${barOf(0)} ${lowest}   ${barOf(1)} ${highest}`;
  return [TITLES[kind], seen, `  UTC  ${hours.trimEnd()}`, ...week, scale];
}

const barOf = (height: number): string => BARS[Math.round(height * (BARS.length - 1))] ?? '';

const cellOf = (normal: Normal | undefined): string =>
  normal === undefined ? '-' : `${normal.usual} / ${Math.max(...normal.limits)}`;

const sumOf = (normals: readonly Normal[]): number => normals.reduce((sum, { usual }) => sum + usual, 0);

function shortened(name: string, longest = 30): string {
  const text = printable(name);
  return text.length > longest ? `${text.slice(0, longest - 1)}…` : text;
}
