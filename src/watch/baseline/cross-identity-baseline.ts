import * as v from 'valibot';
import { type HashBitPosition, hashToBitIndex } from './bit-set.ts';
import { CorrelatedSpikeTracker, type CorrelatedSpikeGroup } from './correlated-spikes.ts';
import {
  logScaleToRequestCount,
  identityStatisticsSchema,
  updateBaselineForDay,
  type IdentityUsageBaseline,
  isOutlierLogRequestCount,
  MIN_BASELINE_DAYS,
  requestCountToLogScale,
  createIdentityBaseline,
  finiteNumberSchema,
  getLongTermLogRequestCount,
} from './identity-baseline.ts';
import { SPIKE_THRESHOLD_BOUNDS, type RequestKind } from './request-kinds.ts';
import { SeenSecretSet } from './seen-secrets.ts';
import { UpperTailEstimator } from './high-quantile-estimator.ts';
import { WeeklyUsageProfile } from './weekly-profile.ts';
import { HALF_SLIDING_WINDOW_MS, SlidingDistinctCounter } from './sliding-window.ts';

export const HOUR_MS = 3_600_000;

/** Limit per request kind. */
const MAX_IDENTITIES = 10_000;
/** Days of history, summed over established identities, needed to estimate the spike threshold. */
const MIN_IDENTITY_DAYS = 100;

/** An identity whose count in ten minutes exceeds its threshold. */
export interface RequestSpike {
  readonly kind: RequestKind;
  readonly id: string;
  readonly name: string;
  /** The count at detection, and the threshold. */
  readonly count: number;
  readonly limit: number;
  /** The identity's typical daily peak; undefined for a new identity. */
  readonly usual: number | undefined;
  /** Set if too many identities spike at once to alert on each. */
  readonly among?: CorrelatedSpikeGroup;
}

export const crossIdentityBaselineSchema = v.strictObject({
  tail: v.array(v.pipe(finiteNumberSchema, v.minValue(0))),
  week: v.array(v.tuple([finiteNumberSchema, finiteNumberSchema])),
  habits: v.array(
    v.strictObject({
      id: v.string(),
      name: v.string(),
      counts: identityStatisticsSchema,
      known: v.array(finiteNumberSchema),
    }),
  ),
});

/** The baseline of all identities for one kind of request. */
export class CrossIdentityBaseline {
  readonly kind: RequestKind;
  readonly identities = new Map<string, IdentityUsageBaseline>();
  /** Number of identity-days completed since the last `learn`. */
  ended = 0;
  readonly #correlatedSpikes = new CorrelatedSpikeTracker();
  #tail = new UpperTailEstimator();
  #week = new WeeklyUsageProfile();
  /** The factor by which an identity may exceed its typical level; undefined until there is enough history. */
  #factor: number | undefined;
  /** The level assumed for a new identity: the 95th percentile of established identities' initial levels. */
  #newIdentityLevel = 0;

  constructor(kind: RequestKind) {
    this.kind = kind;
  }

  see(id: string, name: string, item: string, at: number): RequestSpike | undefined {
    const hour = Math.floor(at / HOUR_MS);
    const halfWindow = Math.floor(at / HALF_SLIDING_WINDOW_MS);
    const identity = this.identities.get(id) ?? this.#addIdentity(id, name, hour);
    this.#advanceWindow(identity, halfWindow);
    if (hour > identity.hour) this.#endHour(identity, hour);
    // The clock went back.
    else if (hour < identity.hour - 1) identity.hour = hour;
    const window = (identity.window ??= new SlidingDistinctCounter(halfWindow));
    const bit = hashToBitIndex(item);
    if (identity.known?.has(bit) !== true) window.add(bit);
    const { count } = window;
    if (count <= identity.peak) return undefined;
    identity.peak = count;
    return count > SPIKE_THRESHOLD_BOUNDS[this.kind].minRequests ? this.#evaluate(id, identity, at) : undefined;
  }

  #evaluate(id: string, identity: IdentityUsageBaseline, at: number): RequestSpike | undefined {
    const { kind } = this;
    const { name, peak: count, days, level } = identity;
    const limit = this.limit(identity, identity.hour);
    const day = hourToDay(identity.hour);
    if (count <= limit || (identity.told === day && count < 4 * identity.toldOf)) return undefined;
    const group = this.#correlatedSpikes.join(id, at);
    identity.told = day;
    identity.toldOf = count;
    const usual = days === 0 ? undefined : logScaleToRequestCount(level);
    const among = group.size > SPIKE_THRESHOLD_BOUNDS[kind].maxSeparateAlerts ? { among: group } : {};
    return { kind, id, name, count, limit, usual, ...among };
  }

  /** Returns the threshold for ten-minute counts in the given hour. */
  limit(identity: IdentityUsageBaseline | undefined, hour: number): number {
    const { minRequests, maxRequests } = SPIKE_THRESHOLD_BOUNDS[this.kind];
    const days = identity?.days ?? 0;
    const ownLevel = identity === undefined || days === 0 ? 0 : getLongTermLogRequestCount(identity);
    const highest = Math.max(maxRequests, 2 * logScaleToRequestCount(ownLevel));
    if (this.#factor === undefined) return highest;
    const weight = Math.min(1, days / MIN_BASELINE_DAYS);
    const level = weight * ownLevel + (1 - weight) * Math.max(ownLevel, this.#newIdentityLevel);
    return Math.min(
      highest,
      Math.max(minRequests, logScaleToRequestCount(level + this.#week.at(hour) + Math.log(this.#factor))),
    );
  }

  /**
   * Updates the thresholds from the completed days.
   * @param falseAlarmRate the fraction of identity-days that may exceed the threshold.
   * @param remembered the number of identity-days to remember; recent ones weigh most.
   */
  learn(falseAlarmRate: number, remembered: number, at: number): void {
    this.#week.settle();
    this.#tail.fade(1 - Math.min(1, this.ended / remembered));
    this.ended = 0;
    this.#factor = this.#tail.weight < MIN_IDENTITY_DAYS ? undefined : this.#tail.limit(falseAlarmRate);
    const initialLevels: number[] = [];
    for (const identity of this.identities.values()) {
      if (identity.days >= MIN_BASELINE_DAYS) initialLevels.push(identity.first);
      // Release idle windows: most identities are active for only minutes per day or week.
      if (identity.hour < Math.floor(at / HOUR_MS) - 1) this.#advanceWindow(identity, Infinity);
    }
    this.#newIdentityLevel =
      initialLevels.sort((one, other) => one - other)[Math.floor(initialLevels.length * 0.95)] ?? 0;
  }

  /** Advances the window. Secrets that leave it are marked as seen, unless they were part of a reported outlier. */
  #advanceWindow(identity: IdentityUsageBaseline, halfWindow: number): void {
    const isLearnt =
      this.kind === 'secrets' && !(identity.told === hourToDay(identity.hour) && this.#isOutlier(identity));
    const learn = (bit: HashBitPosition): void => {
      (identity.known ??= new SeenSecretSet()).add(bit);
    };
    identity.window?.turn(halfWindow, isLearnt ? learn : undefined);
    if (halfWindow === Infinity) delete identity.window;
  }

  #isOutlier(identity: IdentityUsageBaseline): boolean {
    return isOutlierLogRequestCount(
      identity,
      Math.max(identity.high, requestCountToLogScale(identity.peak)),
      this.#factor ?? 0,
    );
  }

  #addIdentity(id: string, name: string, hour: number): IdentityUsageBaseline {
    if (this.identities.size >= MAX_IDENTITIES) this.#evict();
    const identity = createIdentityBaseline(name, hour);
    this.identities.set(id, identity);
    return identity;
  }

  /**
   * Evicts a tenth of the identities. Each active day adds a day of retention, up to 60, so that a flood of new names
   * cannot displace established identities.
   */
  #evict(): void {
    const retention = ({ hour, days }: IdentityUsageBaseline): number => hourToDay(hour) + Math.min(60, days);
    const all = [...this.identities].sort(([, one], [, other]) => retention(one) - retention(other));
    for (const [id] of all.slice(0, MAX_IDENTITIES / 10)) this.identities.delete(id);
  }

  /** Closes the hour in which the identity was last seen, and its day if the date has changed. */
  #endHour(identity: IdentityUsageBaseline, hour: number): void {
    if (!this.#correlatedSpikes.wasThere(identity.hour)) {
      const level = requestCountToLogScale(identity.peak);
      if (identity.days >= MIN_BASELINE_DAYS) this.#week.add(identity.hour, level - identity.level);
      identity.high = Math.max(identity.high, level - this.#week.at(identity.hour));
    }
    const day = hourToDay(identity.hour);
    const isNextDay = hourToDay(hour) > day;
    if (isNextDay && identity.high > 0) {
      const peakRatio = updateBaselineForDay(identity, day, this.#factor);
      if (peakRatio !== undefined) this.#tail.add(peakRatio);
    }
    if (isNextDay) {
      this.ended += 1;
      identity.high = 0;
      identity.gap += (Math.min(60, hourToDay(hour) - day) - identity.gap) / Math.min(10, identity.days + 1);
    }
    identity.hour = hour;
    identity.peak = 0;
  }

  /** Returns the state in the format of `crossIdentityBaselineSchema`. */
  save(): unknown {
    const habits = [...this.identities].map(([id, { name, window: _, known, ...counts }]) => ({
      id,
      name,
      counts: Object.fromEntries(Object.entries(counts).map(([key, value]) => [key, Math.round(value * 1000) / 1000])),
      known: known?.save() ?? [],
    }));
    return { tail: this.#tail.save(), week: this.#week.save(), habits };
  }

  restore({ tail, week, habits }: v.InferOutput<typeof crossIdentityBaselineSchema>): void {
    this.#tail = UpperTailEstimator.restore(tail);
    this.#week = WeeklyUsageProfile.restore(week);
    for (const { id, name, counts, known } of habits) {
      this.identities.set(id, { name, ...counts, ...(known.length === 0 ? {} : { known: new SeenSecretSet(known) }) });
    }
  }
}

const hourToDay = (hour: number): number => Math.floor(hour / 24);
