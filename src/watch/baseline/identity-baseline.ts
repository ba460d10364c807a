import * as v from 'valibot';
import type { SeenSecretSet } from './seen-secrets.ts';
import type { SlidingDistinctCounter } from './sliding-window.ts';

/** Added to every count, so that small differences between low counts do not matter. */
const COUNT_SMOOTHING_OFFSET = 3;
/** Active days after which an identity is established, and contributes to the threshold for all identities. */
export const MIN_BASELINE_DAYS = 7;
/** Limits one day's influence on the typical level to a factor of two, before weighting. */
const MAX_DAILY_LOG_STEP = Math.log(2);
/** Averaging periods of the short-term and the long-term level. */
const SHORT_AVERAGE_DAYS = 21;
const LONG_AVERAGE_DAYS = 365;
/** The short-term level can raise the threshold to at most 1.5 times that of the long-term level. */
const MAX_LOG_DRIFT = Math.log(1.5);
/** A peak within this factor of the threshold counts as an expected false alarm, and is learnt like any other day. */
const OUTLIER_MARGIN_FACTOR = 1.5;

export const finiteNumberSchema = v.pipe(v.number(), v.finite());

/** An identity's saved statistics. Levels are logarithms of the peak ten-minute count. */
export const identityStatisticsSchema = v.strictObject({
  /** The current hour since 1970, and the peak count in it. */
  hour: finiteNumberSchema,
  peak: finiteNumberSchema,
  /** The highest level in the earlier hours of the same day; 0 for none. */
  high: finiteNumberSchema,
  /** Number of active days, and the average interval between them in days. */
  days: finiteNumberSchema,
  gap: v.pipe(finiteNumberSchema, v.minValue(1)),
  /** The typical daily level, and the levels of the last two active days. */
  level: finiteNumberSchema,
  last: finiteNumberSchema,
  before: finiteNumberSchema,
  /** Like `level`, but averaged over months. */
  slow: finiteNumberSchema,
  /** The highest level while the identity was new. */
  first: finiteNumberSchema,
  /** The day since 1970 of the last alert, and the count that triggered it. */
  told: finiteNumberSchema,
  toldOf: finiteNumberSchema,
  /** The last day that was excluded from learning as an outlier. */
  doubted: finiteNumberSchema,
});

/** An identity's history and current activity. */
export interface IdentityUsageBaseline extends v.InferOutput<typeof identityStatisticsSchema> {
  /** The display name. */
  readonly name: string;
  window?: SlidingDistinctCounter;
  /** The secrets that the identity has read before. */
  known?: SeenSecretSet;
}

export function createIdentityBaseline(name: string, hour: number): IdentityUsageBaseline {
  const levels = { high: 0, level: 0, last: 0, before: 0, slow: 0, first: 0 };
  return { name, hour, peak: 0, ...levels, days: 0, gap: 1, told: 0, toldOf: 0, doubted: 0 };
}

export const requestCountToLogScale = (count: number): number => Math.log(count + COUNT_SMOOTHING_OFFSET);

export const logScaleToRequestCount = (level: number): number =>
  Math.max(0, Math.floor(Math.exp(level) - COUNT_SMOOTHING_OFFSET));

/**
 * Returns the typical level. A level reached on two consecutive days counts as typical, because services change for
 * good.
 */
const getTypicalLevel = ({ level, last, before }: IdentityUsageBaseline): number =>
  Math.max(level, Math.min(last, before));

/**
 * Returns the typical level, capped by the long-term level so that an attacker cannot raise it gradually without an
 * alert.
 */
export const getLongTermLogRequestCount = (identity: IdentityUsageBaseline): number =>
  Math.min(getTypicalLevel(identity), identity.slow + MAX_LOG_DRIFT);

/**
 * Reports whether a level is so far above the typical one that it is not learnt the first time.
 * @param factor as for `updateBaselineForDay`.
 */
export const isOutlierLogRequestCount = (identity: IdentityUsageBaseline, level: number, factor: number): boolean =>
  Math.exp(level - getTypicalLevel(identity)) > OUTLIER_MARGIN_FACTOR * factor;

/**
 * Updates an identity's baseline with a completed day.
 * @param factor the factor by which any identity may exceed its typical level.
 * @returns the day's peak relative to the typical level, if it should count towards the threshold for all identities.
 */
export function updateBaselineForDay(identity: IdentityUsageBaseline, day: number, factor = 0): number | undefined {
  const { high, days } = identity;
  const isEstablished = days >= MIN_BASELINE_DAYS;
  const peakRatio = Math.exp(high - getTypicalLevel(identity));
  const wasOutlier = identity.told === day && isOutlierLogRequestCount(identity, high, factor);
  // An alert was raised. One outlier may be an attack; a repeat after a second alert is taken as intended.
  if (wasOutlier && day - identity.doubted > 14) {
    identity.doubted = day;
    return undefined;
  }
  if (wasOutlier) {
    // Moving half way avoids an alert on the next day, and hides less later if the rise lasted only two days.
    identity.level = identity.slow = Math.max(identity.level, high - Math.log(Math.max(1, factor)) / 2);
    identity.doubted = 0;
  } else if (days === 0) {
    identity.level = identity.slow = high;
  } else {
    identity.level += clampDailyStep(identity.level, high) / Math.min(SHORT_AVERAGE_DAYS, days + 1);
    identity.slow += clampDailyStep(identity.slow, high) / (days < SHORT_AVERAGE_DAYS ? days + 1 : LONG_AVERAGE_DAYS);
  }
  // The rise has been reported, so the long-term level may follow it.
  if (identity.told === day) identity.slow = Math.max(identity.slow, getTypicalLevel(identity));
  if (!isEstablished) identity.first = Math.max(identity.first, high);
  identity.days += 1;
  identity.before = identity.last;
  identity.last = high;
  return isEstablished && !wasOutlier ? peakRatio : undefined;
}

const clampDailyStep = (level: number, high: number): number =>
  Math.max(-MAX_DAILY_LOG_STEP, Math.min(MAX_DAILY_LOG_STEP, high - level));
