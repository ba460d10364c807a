import * as v from 'valibot';
import { type BitIndex, hashToBitIndex } from './bit-set.ts';
import { CorrelatedSpikeTracker, type CorrelatedSpikeGroup } from './correlated-spikes.ts';
import {
  levelToRequestCount,
  identityStatisticsSchema,
  updateBaselineForDay,
  type IdentityUsageBaseline,
  isOutlierLevel,
  MIN_BASELINE_DAYS,
  requestCountToLevel,
  createIdentityBaseline,
  finiteNumberSchema,
  getLongTermLevel,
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

export const populationBaselineSchema = v.strictObject({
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
export class PopulationBaseline {
  readonly kind: RequestKind;
  readonly habits = new Map<string, IdentityUsageBaseline>();
  /** Number of identity-days completed since the last `learn`. */
  ended = 0;
  readonly #crowd = new CorrelatedSpikeTracker();
  #tail = new UpperTailEstimator();
  #week = new WeeklyUsageProfile();
  /** The factor by which an identity may exceed its typical level; undefined until there is enough history. */
  #factor: number | undefined;
  /** The level assumed for a new identity: the 95th percentile of established identities' initial levels. */
  #newcomer = 0;

  constructor(kind: RequestKind) {
    this.kind = kind;
  }

  see(id: string, name: string, item: string, at: number): RequestSpike | undefined {
    const hour = Math.floor(at / HOUR_MS);
    const half = Math.floor(at / HALF_SLIDING_WINDOW_MS);
    const habit = this.habits.get(id) ?? this.#meet(id, name, hour);
    this.#turn(habit, half);
    if (hour > habit.hour) this.#endHour(habit, hour);
    // The clock went back.
    else if (hour < habit.hour - 1) habit.hour = hour;
    const window = (habit.window ??= new SlidingDistinctCounter(half));
    const place = hashToBitIndex(item);
    if (habit.known?.has(place) !== true) window.add(place);
    const { count } = window;
    if (count <= habit.peak) return undefined;
    habit.peak = count;
    return count > SPIKE_THRESHOLD_BOUNDS[this.kind].floor ? this.#judge(id, habit, at) : undefined;
  }

  #judge(id: string, habit: IdentityUsageBaseline, at: number): RequestSpike | undefined {
    const { kind } = this;
    const { name, peak: count, days, level } = habit;
    const limit = this.limit(habit, habit.hour);
    const day = hourToDay(habit.hour);
    if (count <= limit || (habit.told === day && count < 4 * habit.toldOf)) return undefined;
    const together = this.#crowd.join(id, at);
    habit.told = day;
    habit.toldOf = count;
    const usual = days === 0 ? undefined : levelToRequestCount(level);
    const among = together.size > SPIKE_THRESHOLD_BOUNDS[kind].alone ? { among: together } : {};
    return { kind, id, name, count, limit, usual, ...among };
  }

  /** Returns the threshold for ten-minute counts in the given hour. */
  limit(habit: IdentityUsageBaseline | undefined, hour: number): number {
    const { floor, gross } = SPIKE_THRESHOLD_BOUNDS[this.kind];
    const days = habit?.days ?? 0;
    const own = habit === undefined || days === 0 ? 0 : getLongTermLevel(habit);
    const highest = Math.max(gross, 2 * levelToRequestCount(own));
    if (this.#factor === undefined) return highest;
    const share = Math.min(1, days / MIN_BASELINE_DAYS);
    const level = share * own + (1 - share) * Math.max(own, this.#newcomer);
    return Math.min(
      highest,
      Math.max(floor, levelToRequestCount(level + this.#week.at(hour) + Math.log(this.#factor))),
    );
  }

  /**
   * Updates the thresholds from the completed days.
   * @param share the fraction of identity-days that may exceed the threshold.
   * @param remembered the number of identity-days to remember; recent ones weigh most.
   */
  learn(share: number, remembered: number, at: number): void {
    this.#week.settle();
    this.#tail.fade(1 - Math.min(1, this.ended / remembered));
    this.ended = 0;
    this.#factor = this.#tail.weight < MIN_IDENTITY_DAYS ? undefined : this.#tail.limit(share);
    const firsts: number[] = [];
    for (const habit of this.habits.values()) {
      if (habit.days >= MIN_BASELINE_DAYS) firsts.push(habit.first);
      // Release idle windows: most identities are active for only minutes per day or week.
      if (habit.hour < Math.floor(at / HOUR_MS) - 1) this.#turn(habit, Infinity);
    }
    this.#newcomer = firsts.sort((one, other) => one - other)[Math.floor(firsts.length * 0.95)] ?? 0;
  }

  /** Advances the window. Secrets that leave it are marked as seen, unless they were part of a reported outlier. */
  #turn(habit: IdentityUsageBaseline, half: number): void {
    const isLearnt = this.kind === 'secrets' && !(habit.told === hourToDay(habit.hour) && this.#isFar(habit));
    const learn = (place: BitIndex): void => {
      (habit.known ??= new SeenSecretSet()).add(place);
    };
    habit.window?.turn(half, isLearnt ? learn : undefined);
    if (half === Infinity) delete habit.window;
  }

  #isFar(habit: IdentityUsageBaseline): boolean {
    return isOutlierLevel(habit, Math.max(habit.high, requestCountToLevel(habit.peak)), this.#factor ?? 0);
  }

  #meet(id: string, name: string, hour: number): IdentityUsageBaseline {
    if (this.habits.size >= MAX_IDENTITIES) this.#forget();
    const habit = createIdentityBaseline(name, hour);
    this.habits.set(id, habit);
    return habit;
  }

  /**
   * Evicts a tenth of the identities. Each active day adds a day of retention, up to 60, so that a flood of new names
   * cannot displace established identities.
   */
  #forget(): void {
    const worth = ({ hour, days }: IdentityUsageBaseline): number => hourToDay(hour) + Math.min(60, days);
    const all = [...this.habits].sort(([, one], [, other]) => worth(one) - worth(other));
    for (const [id] of all.slice(0, MAX_IDENTITIES / 10)) this.habits.delete(id);
  }

  /** Closes the hour in which the identity was last seen, and its day if the date has changed. */
  #endHour(habit: IdentityUsageBaseline, hour: number): void {
    if (!this.#crowd.wasThere(habit.hour)) {
      const level = requestCountToLevel(habit.peak);
      if (habit.days >= MIN_BASELINE_DAYS) this.#week.add(habit.hour, level - habit.level);
      habit.high = Math.max(habit.high, level - this.#week.at(habit.hour));
    }
    const day = hourToDay(habit.hour);
    const isNextDay = hourToDay(hour) > day;
    if (isNextDay && habit.high > 0) {
      const beyond = updateBaselineForDay(habit, day, this.#factor);
      if (beyond !== undefined) this.#tail.add(beyond);
    }
    if (isNextDay) {
      this.ended += 1;
      habit.high = 0;
      habit.gap += (Math.min(60, hourToDay(hour) - day) - habit.gap) / Math.min(10, habit.days + 1);
    }
    habit.hour = hour;
    habit.peak = 0;
  }

  /** Returns the state in the format of `populationBaselineSchema`. */
  save(): unknown {
    const habits = [...this.habits].map(([id, { name, window: _, known, ...counts }]) => ({
      id,
      name,
      counts: Object.fromEntries(Object.entries(counts).map(([key, value]) => [key, Math.round(value * 1000) / 1000])),
      known: known?.save() ?? [],
    }));
    return { tail: this.#tail.save(), week: this.#week.save(), habits };
  }

  restore({ tail, week, habits }: v.InferOutput<typeof populationBaselineSchema>): void {
    this.#tail = UpperTailEstimator.restore(tail);
    this.#week = WeeklyUsageProfile.restore(week);
    for (const { id, name, counts, known } of habits) {
      this.habits.set(id, { name, ...counts, ...(known.length === 0 ? {} : { known: new SeenSecretSet(known) }) });
    }
  }
}

const hourToDay = (hour: number): number => Math.floor(hour / 24);
