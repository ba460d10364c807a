import { beforeAll, describe, expect, it } from 'vitest';
import { UsageBaseline } from '../../../src/watch/baseline/baseline.ts';
import type { RequestSpike } from '../../../src/watch/baseline/cross-identity-baseline.ts';
import { type Call, DAY, HOUR, START, traffic, type TrafficOptions } from './traffic.ts';

const SITE = { nodes: 100, roles: 30 };
const LEARNT = 56;
/** After that, a Tuesday at noon. */
const NOW = START + LEARNT * DAY + DAY + 12 * HOUR;

function watch(baseline: UsageBaseline, calls: Iterable<Call>): RequestSpike[] {
  const spikes: RequestSpike[] = [];
  for (const { kind, who, item, time } of calls) {
    const spike = baseline.see(kind, who, who, item, time);
    if (spike !== undefined) spikes.push(spike);
  }
  return spikes;
}

/** So many different secrets, one a second. */
const dump = (who: string, count: number, from: number, folder = 'stolen'): Call[] =>
  Array.from({ length: count }, (_, index) => ({
    who,
    kind: 'secrets',
    time: from + index * 1000,
    item: `${folder}/${index}`,
  }));

/** What comes after the weeks that were learnt. */
const later = (days: number, options: Partial<TrafficOptions> = {}): Iterable<Call> =>
  traffic({ ...SITE, start: START + LEARNT * DAY, days, seed: 1, ...options });

describe('what is normal', () => {
  let saved = '';
  const learnt = (): UsageBaseline => {
    const baseline = new UsageBaseline();
    expect(baseline.restore(JSON.parse(saved))).toBe(true);
    return baseline;
  };
  beforeAll(() => {
    const baseline = new UsageBaseline();
    expect(watch(baseline, traffic({ ...SITE, days: LEARNT }))).toEqual([]);
    saved = JSON.stringify(baseline.save());
  });

  it('sees a dump of 40 secrets by a node and by a CI role, and says what is usual for it', () => {
    for (const who of ['node-7', 'ci-3', 'ci-8', 'ci-20']) {
      const [spike, ...more] = watch(learnt(), dump(who, 40, NOW));
      expect(spike).toMatchObject({ kind: 'secrets', id: who });
      expect(spike?.count).toBe((spike?.limit ?? 0) + 1);
      expect(more).toEqual([]);
    }
  });

  it('is quiet when secrets are read that the same role has read before, however often', () => {
    const baseline = learnt();
    const read = [...traffic({ ...SITE, days: 7 })].filter(({ who, kind }) => who === 'ci-8' && kind === 'secrets');
    const again = read.slice(0, 500).map((call, index) => ({ ...call, time: NOW + index * 100 }));
    expect(new Set(again.map(({ item }) => item)).size).toBeGreaterThan(1);
    expect(watch(baseline, again)).toEqual([]);
  });

  it('tells of credentials, logins and refusals that come far more often than they do', () => {
    for (const kind of ['credentials', 'logins', 'refusals'] as const) {
      const calls = dump('ci-4', 600, NOW).map((call) => ({ ...call, kind }));
      expect(watch(learnt(), calls)[0]).toMatchObject({ kind, id: 'ci-4' });
    }
  });

  it('is quiet through a boot storm of 1,000 nodes, most of which it has never seen', () => {
    const all = [...traffic({ nodes: 1000, roles: 0, days: 2, start: START + LEARNT * DAY })];
    expect(new Set(all.map(({ who }) => who)).size).toBe(1000);
    expect(watch(learnt(), all)).toEqual([]);
  });

  it('is quiet when summer time begins, on a weekend and on holidays', () => {
    // From March 2 to April 13, 2026: the clocks change on the 29th, and Easter is on April 5.
    expect(watch(learnt(), later(42)).length).toBeLessThanOrEqual(1);
  });

  it('counts the same in whatever order the entries of ten minutes come, and twice the same call once', () => {
    const calls = dump('node-7', 40, NOW);
    const limit = learnt().at('secrets', 'node-7', NOW).limit;
    const mixed = calls.map((call, index) => ({ ...call, time: call.time + ((index * 7919) % 90) * 1000 - 45_000 }));
    expect(watch(learnt(), mixed)).toHaveLength(1);
    const few = calls.slice(0, limit);
    expect(watch(learnt(), [...few, ...few, ...few.toReversed()])).toEqual([]);
  });

  it('sees as much after a clock was wrong for a while, and has forgotten nothing', () => {
    const baseline = learnt();
    const before = baseline.at('secrets', 'ci-8', NOW).limit;
    const wrong = (offset: number) => (call: Call) => ({ ...call, time: call.time + offset });
    const day = [...later(1)];
    // Every third entry is from a server whose clock is a year ahead, or a day behind.
    expect(
      watch(
        baseline,
        day.map((call, index) => (index % 3 === 0 ? wrong(365 * DAY)(call) : call)),
      ),
    ).toEqual([]);
    expect(
      watch(
        baseline,
        [...later(2)].slice(day.length).map((call, index) => (index % 3 === 0 ? wrong(-DAY)(call) : call)),
      ),
    ).toEqual([]);
    const after = baseline.at('secrets', 'ci-8', NOW + DAY).limit;
    expect(after / before).toBeGreaterThan(0.7);
    expect(after / before).toBeLessThan(1.4);
    const split = dump('ci-8', 60, NOW + 2 * DAY).map((call, index) =>
      index % 2 === 0 ? wrong(365 * DAY)(call) : call,
    );
    expect(watch(baseline, split)).not.toEqual([]);
  });

  it('is told of who reads a little more each day, before three times as much is taken for normal', () => {
    const baseline = learnt();
    const { limit } = baseline.at('secrets', 'ci-8', NOW);
    let read = 5;
    for (let day = 0; day < 90; day += 1) {
      read *= 1.04;
      const spikes = watch(baseline, dump('ci-8', Math.round(read), NOW + day * DAY, `day-${day}`));
      if (spikes.length > 0) break;
    }
    expect(read).toBeLessThan(3 * limit);
  });

  it('is told twice of what has changed and stays so, and then takes it for normal', () => {
    const baseline = learnt();
    const told = Array.from({ length: 20 }, (_, day) => day).filter(
      (day) => watch(baseline, dump('ci-8', 60, NOW + day * DAY, `day-${day}`)).length > 0,
    );
    expect(told).toEqual([0, 1]);
  });

  it('is told once of a few new secrets that are read each day from then on', () => {
    const baseline = learnt();
    const { limit } = baseline.at('secrets', 'ci-8', NOW);
    const told = Array.from({ length: 5 }, (_, day) => day).filter(
      (day) => watch(baseline, dump('ci-8', limit + 2, NOW + day * DAY)).length > 0,
    );
    expect(told).toEqual([0]);
  });

  it('sees a large dump a week after all secrets of a job were moved', () => {
    const baseline = learnt();
    for (let day = 0; day < 7; day += 1) watch(baseline, dump('ci-8', 60, NOW + day * DAY, 'moved'));
    expect(watch(baseline, dump('ci-8', 150, NOW + 7 * DAY))).not.toEqual([]);
  });

  it('makes one alert of many that are refused at once', () => {
    const calls = Array.from({ length: 600 }, (_, index) => index).flatMap((index) =>
      ['ci-1', 'ci-2', 'ci-3', 'ci-4'].map((who): Call => ({
        who,
        kind: 'refusals',
        time: NOW + index * 100,
        item: `${who} ${index}`,
      })),
    );
    const spikes = watch(learnt(), calls);
    expect(new Set(spikes.map(({ id }) => id)).size).toBe(4);
    expect(spikes.slice(1).every(({ among }) => among?.first === spikes[0]?.id)).toBe(true);
  });

  it('remembers who comes often when a crowd of new names comes', () => {
    const baseline = learnt();
    const names = Array.from({ length: 30_000 }, (_, index) => `made-up-${index}`);
    watch(
      baseline,
      names.flatMap((who, index) => dump(who, 1, NOW + index * 10)),
    );
    const known = new Set(baseline.normal().map(({ id }) => id));
    expect(known.has('node-7') && known.has('ci-8')).toBe(true);
    expect(JSON.stringify(baseline.save()).length).toBeLessThan(10 * 2 ** 20);
  });

  it('is the same for the same log, and goes on from what was saved', () => {
    const [one, other] = [learnt(), learnt()];
    watch(one, later(3));
    watch(other, later(3));
    expect(JSON.stringify(one.save())).toBe(JSON.stringify(other.save()));
    const whole = new UsageBaseline();
    watch(whole, traffic({ ...SITE, days: LEARNT }));
    const limits = (baseline: UsageBaseline): number[] =>
      ['node-7', 'ci-3', 'ci-8'].map((who) => baseline.at('secrets', who, NOW).limit);
    for (const [index, limit] of limits(learnt()).entries())
      expect(Math.abs(limit - limits(whole)[index]!)).toBeLessThan(3);
    expect(saved.length).toBeLessThan(200_000);
  });

  it('is not read from a damaged file', () => {
    const whole = JSON.parse(saved) as Record<string, unknown>;
    for (const damaged of [undefined, null, [], {}, { ...whole, version: 2 }, { ...whole, secrets: { habits: [1] } }]) {
      const baseline = new UsageBaseline();
      expect(baseline.restore(damaged)).toBe(false);
      expect(watch(baseline, dump('node-1', 250, NOW))).toHaveLength(1);
    }
  });
});

describe('the first day', () => {
  it('is quiet, and gross dumps are seen all the same', () => {
    const planted = dump('node-1', 250, START + 12 * HOUR);
    const spikes = watch(new UsageBaseline(), traffic({ days: 3, planted }));
    expect(spikes.map(({ id, usual }) => ({ id, usual }))).toEqual([{ id: 'node-1', usual: undefined }]);
  });
});

describe('the budget of false alarms', () => {
  it('decides how much is normal', () => {
    const limitsWith = (budget: number): number => {
      const baseline = new UsageBaseline(budget);
      watch(baseline, traffic({ ...SITE, days: LEARNT }));
      return baseline.normal().reduce((sum, { limits: [first = 0] }) => sum + first, 0);
    };
    expect(limitsWith(30)).toBeLessThan(limitsWith(0.1));
  });
});
