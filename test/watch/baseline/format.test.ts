import { describe, expect, it } from 'vitest';
import type { IdentityBaselineSummary } from '../../../src/watch/baseline/baseline.ts';
import {
  groupBaselinesByIdentity,
  filterBaselinesByIdentity,
  formatBaselineOverview,
  formatWeeklyBaseline,
} from '../../../src/watch/baseline/format.ts';

/** Busy from 8 to 16 on working days. */
const limits = Array.from({ length: 168 }, (_, hour) => (hour < 120 && hour % 24 >= 8 && hour % 24 < 16 ? 40 : 12));
const deploy: IdentityBaselineSummary = {
  kind: 'logins',
  id: 'e-1',
  name: 'approle (ci-deploy)',
  days: 42,
  usual: 9,
  limits,
};
const all: IdentityBaselineSummary[] = [
  deploy,
  { ...deploy, kind: 'secrets', usual: 1, limits: limits.map(() => 10) },
  { ...deploy, id: 'e-2', name: `userpass-eve\u001b[2J${'x'.repeat(100)}`, usual: 3 },
];

describe('what is normal, for people', () => {
  it('is a table, the busiest first, that no name can break', () => {
    expect(formatBaselineOverview(all)).toEqual([
      'Requests per ten minutes: typical peak / alert threshold',
      '',
      'who                              secrets   credentials   logins   refusals',
      'approle (ci-deploy)              1 / 10    -             9 / 40   -',
      'userpass-eve\\u001b[2Jxxxxxxxx…   -         -             3 / 40   -',
    ]);
    expect(formatBaselineOverview([])).toEqual([expect.stringContaining('No usage baseline yet')]);
    const many = Array.from({ length: 30 }, (_, index) => ({ ...deploy, id: `e-${index}` }));
    expect(formatBaselineOverview(many).at(-1)).toBe('and 10 others: run quorate watch --explain NAME to see one');
  });

  it('is a week for one of them, in 80 columns', () => {
    const [one = [], ...others] = groupBaselinesByIdentity(filterBaselinesByIdentity(all, ['CI-deploy'])).values();
    expect(others).toEqual([]);
    const lines = formatWeeklyBaseline(one);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    expect(lines).toEqual([
      'approle (ci-deploy)',
      '',
      'Logins',
      '  seen on 42 days; typical peak 9 per ten minutes, alerts above',
      '  UTC  0     3     6     9     12    15    18    21',
      ...['Mon', 'Tue', 'Wed', 'Thu', 'Fri'].map(
        (day) => `  ${day}  ${'▁'.repeat(16)}${'█'.repeat(16)}${'▁'.repeat(16)}`,
      ),
      ...['Sat', 'Sun'].map((day) => `  ${day}  ${'▁'.repeat(48)}`),
      '       ▁ 12   █ 40',
      '',
      'Secrets read for the first time',
      '  seen on 42 days; typical peak 1 per ten minutes, alerts above 10',
    ]);
  });

  it('is found by a part of the name, or by the entity', () => {
    expect([['eve'], ['e-2'], ['e-'], ['nobody']].map((who) => filterBaselinesByIdentity(all, who).length)).toEqual([
      1, 1, 0, 0,
    ]);
  });
});
