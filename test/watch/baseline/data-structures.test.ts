import { describe, expect, it } from 'vitest';
import { hashToBitIndex } from '../../../src/watch/baseline/bit-set.ts';
import { SkewTolerantClock } from '../../../src/watch/baseline/skew-tolerant-clock.ts';
import { SeenSecretSet } from '../../../src/watch/baseline/seen-secrets.ts';
import { UpperTailEstimator } from '../../../src/watch/baseline/high-quantile-estimator.ts';
import { WeeklyUsageProfile } from '../../../src/watch/baseline/weekly-profile.ts';
import { SlidingDistinctCounter } from '../../../src/watch/baseline/sliding-window.ts';
import { Chance } from './random.ts';

const HOUR = 3_600_000;

describe('a window', () => {
  it.each([1, 10, 40, 200, 1000])('counts %i different items closely', (count) => {
    const window = new SlidingDistinctCounter(0);
    for (let index = 0; index < 3 * count; index += 1) window.add(hashToBitIndex(`secret/data/${index % count}`));
    expect(Math.abs(window.count - count)).toBeLessThanOrEqual(Math.max(2, count * 0.06));
  });

  it('forgets what is more than two halves old, and gives it back', () => {
    const window = new SlidingDistinctCounter(7);
    const forgotten = (half: number): number[] => {
      const places: number[] = [];
      window.turn(half, (place) => places.push(place));
      return places;
    };
    window.add(1);
    expect([forgotten(7), forgotten(8)]).toEqual([[], []]);
    window.add(2);
    expect(window.count).toBe(2);
    expect(forgotten(9)).toEqual([1]);
    expect(window.count).toBe(1);
    expect(forgotten(20)).toEqual([2]);
    expect(window.count).toBe(0);
  });
});

describe('a tail', () => {
  it('says how far exponential values go once in more than there were', () => {
    const chance = new Chance(3);
    const tail = new UpperTailEstimator();
    for (let index = 0; index < 20_000; index += 1) tail.add(1 - Math.log(1 - chance.next()));
    const expected = 1 + Math.log(100_000);
    expect(tail.limit(1e-5)).toBeGreaterThan(expected * 0.9);
    expect(tail.limit(1e-5)).toBeLessThan(expected * 1.6);
    expect(tail.limit(1e-3)).toBeLessThan(tail.limit(1e-5));
  });

  it('is the same after it was saved, and gives way to newer values', () => {
    const tail = new UpperTailEstimator();
    for (let value = 1; value < 500; value += 1) tail.add(1 + value / 100);
    expect(UpperTailEstimator.restore(tail.save()).limit(1e-3)).toBe(tail.limit(1e-3));
    const before = tail.limit(1e-3);
    tail.fade(0.001);
    for (let value = 1; value < 500; value += 1) tail.add(1 + value / 1000);
    expect(tail.limit(1e-2)).toBeLessThan(before);
  });
});

describe('a week', () => {
  it('has quiet hours, but next to busy ones', () => {
    const week = new WeeklyUsageProfile();
    for (let time = 0; time < 40 * 168; time += 1) week.add(time, time % 24 < 8 ? -2 : 0);
    week.settle();
    expect([12, 4, 0, 7].map((hour) => week.at(hour))).toEqual([0, -2, 0, 0]);
    expect(WeeklyUsageProfile.restore(week.save()).at(4)).toBe(-2);
  });
});

describe('what is known', () => {
  it('stays so while it is used, and is otherwise forgotten when there is too much', () => {
    const known = new SeenSecretSet([5]);
    for (let index = 0; index < 2000; index += 1) {
      known.add(hashToBitIndex(`one of many ${index}`));
      expect(known.has(5)).toBe(true);
    }
    expect(known.save().length).toBeLessThanOrEqual(400);
    expect(new SeenSecretSet(known.save()).has(5)).toBe(true);
  });
});

describe('the clock', () => {
  it('follows the entries, over a night without any too', () => {
    const clock = new SkewTolerantClock();
    expect([0, 10, 5, 9 * HOUR, 9 * HOUR + 1].map((time) => clock.at(time))).toEqual([
      0,
      10,
      5,
      9 * HOUR,
      9 * HOUR + 1,
    ]);
  });

  it('takes entries of a server with a wrong clock for present ones, once it knows', () => {
    const clock = new SkewTolerantClock();
    const ahead = 1000 * HOUR;
    expect([0, ahead + 1, 2, ahead + 3, 4, ahead + 5].map((time) => clock.at(time))).toEqual([
      0,
      ahead + 1,
      2,
      4,
      4,
      6,
    ]);
  });
});
