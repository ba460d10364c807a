import * as v from 'valibot';
import type { SeenSecretSet } from './seen-secrets.ts';
import type { SlidingDistinctCounter } from './sliding-window.ts';

/** Added to all counts, so that one more or less makes no difference where there are few. */
const COUNT_SMOOTHING_OFFSET = 3;
/** One that came on so many days is known: what it does says how far others may go. */
export const MIN_BASELINE_DAYS = 7;
/** The most by which a day changes what is usual, before that is weighed: twice as much. */
const MAX_DAILY_LOG_STEP = Math.log(2);
/** On how many days what is usual, and what was so for long, are mostly learnt. */
const SHORT_AVERAGE_DAYS = 21;
const LONG_AVERAGE_DAYS = 365;
/** How far what is usual may move from what was so for long before people are told: half as much again. */
const MAX_LOG_DRIFT = Math.log(1.5);
/** So little beyond the limit is one of the false alarms that are reckoned with, and is learnt as any other day. */
const OUTLIER_MARGIN_FACTOR = 1.5;

export const finiteNumberSchema = v.pipe(v.number(), v.finite());

/** The numbers that are saved. Levels are logarithms of what it comes to in ten minutes of its busiest hour. */
export const identityStatisticsSchema = v.strictObject({
  /** The hour since 1970 that is counted now, and the highest count in it. */
  hour: finiteNumberSchema,
  peak: finiteNumberSchema,
  /** The level of the hours before it on the same day; 0 for none. */
  high: finiteNumberSchema,
  /** On how many days it came, and how many lie from one to the next. */
  days: finiteNumberSchema,
  gap: v.pipe(finiteNumberSchema, v.minValue(1)),
  /** What it comes to on most days, on the last one, and on the one before. */
  level: finiteNumberSchema,
  last: finiteNumberSchema,
  before: finiteNumberSchema,
  /** As `level`, but over months. */
  slow: finiteNumberSchema,
  /** The highest while it was new. */
  first: finiteNumberSchema,
  /** The day since 1970 on which people were last told of it, and with what count. */
  told: finiteNumberSchema,
  toldOf: finiteNumberSchema,
  /** The last such day that nothing was learnt from. */
  doubted: finiteNumberSchema,
});

/** What an identity did before, and does now. */
export interface IdentityUsageBaseline extends v.InferOutput<typeof identityStatisticsSchema> {
  /** For people. */
  readonly name: string;
  window?: SlidingDistinctCounter;
  /** The secrets that it has read before. */
  known?: SeenSecretSet;
}

export function createIdentityBaseline(name: string, hour: number): IdentityUsageBaseline {
  const levels = { high: 0, level: 0, last: 0, before: 0, slow: 0, first: 0 };
  return { name, hour, peak: 0, ...levels, days: 0, gap: 1, told: 0, toldOf: 0, doubted: 0 };
}

export const countToLogScale = (count: number): number => Math.log(count + COUNT_SMOOTHING_OFFSET);

export const logScaleToCount = (level: number): number =>
  Math.max(0, Math.floor(Math.exp(level) - COUNT_SMOOTHING_OFFSET));

/** What came up on two days in a row is no surprise on the third: services change, and stay so. */
const getTypicalLevel = ({ level, last, before }: IdentityUsageBaseline): number =>
  Math.max(level, Math.min(last, before));

/** What is usual for it, as far as it was so for long: nobody raises that step by step without an alert. */
export const getLongTermTypicalLogScaleCount = (habit: IdentityUsageBaseline): number =>
  Math.min(getTypicalLevel(habit), habit.slow + MAX_LOG_DRIFT);

/** Whether a level is so far beyond what is usual that nothing is learnt from it at first. @param factor as `updateBaselineForDay` */
export const isOutlierLogScaleCount = (habit: IdentityUsageBaseline, level: number, factor: number): boolean =>
  Math.exp(level - getTypicalLevel(habit)) > OUTLIER_MARGIN_FACTOR * factor;

/**
 * Learns from a day that has ended.
 * @param factor how far anybody may go beyond what is usual
 * @returns how far the identity went, where that says something of others
 */
export function updateBaselineForDay(habit: IdentityUsageBaseline, day: number, factor = 0): number | undefined {
  const { high, days } = habit;
  const isKnown = days >= MIN_BASELINE_DAYS;
  const beyond = Math.exp(high - getTypicalLevel(habit));
  const wasFar = habit.told === day && isOutlierLogScaleCount(habit, high, factor);
  // People were told. Once may have been a thief; what is there again after a second alert is meant.
  if (wasFar && day - habit.doubted > 14) {
    habit.doubted = day;
    return undefined;
  }
  if (wasFar) {
    // Half of the way is enough for silence on the next day. If it was for two days only, less goes unnoticed after it.
    habit.level = habit.slow = Math.max(habit.level, high - Math.log(Math.max(1, factor)) / 2);
    habit.doubted = 0;
  } else if (days === 0) {
    habit.level = habit.slow = high;
  } else {
    habit.level += towards(habit.level, high) / Math.min(SHORT_AVERAGE_DAYS, days + 1);
    habit.slow += towards(habit.slow, high) / (days < SHORT_AVERAGE_DAYS ? days + 1 : LONG_AVERAGE_DAYS);
  }
  // Whoever was told of a rise knows where it is now.
  if (habit.told === day) habit.slow = Math.max(habit.slow, getTypicalLevel(habit));
  if (!isKnown) habit.first = Math.max(habit.first, high);
  habit.days += 1;
  habit.before = habit.last;
  habit.last = high;
  return isKnown && !wasFar ? beyond : undefined;
}

const towards = (level: number, high: number): number =>
  Math.max(-MAX_DAILY_LOG_STEP, Math.min(MAX_DAILY_LOG_STEP, high - level));
