const HOURS = 168;
/** An hour with fewer samples is not given a lower threshold. */
const MIN_SAMPLES_PER_HOUR = 20;

/**
 * How far each hour of the week is below the busiest one, as a logarithm, across all identities. Each hour takes the
 * maximum of itself and its neighbours, to tolerate daylight saving time and late jobs.
 */
export class WeeklyUsageProfile {
  readonly #means = new Float64Array(HOURS);
  readonly #sampleCounts = new Float64Array(HOURS);
  readonly #offsets = new Float64Array(HOURS);

  /**
   * @param hour the hour since 1970.
   * @param difference an identity's level in that hour minus its typical level.
   */
  add(hour: number, difference: number): void {
    const hourOfWeek = hour % HOURS;
    const sampleCount = Math.min(500, (this.#sampleCounts[hourOfWeek] ?? 0) + 1);
    this.#sampleCounts[hourOfWeek] = sampleCount;
    this.#means[hourOfWeek] =
      (this.#means[hourOfWeek] ?? 0) + (difference - (this.#means[hourOfWeek] ?? 0)) / sampleCount;
  }

  /** Returns an hour's offset: zero for the busiest hours, negative for others. */
  at(hour: number): number {
    return this.#offsets[hour % HOURS] ?? 0;
  }

  /** Recomputes the offsets that `at` returns from the samples. */
  settle(): void {
    const means = Array.from(this.#means, (mean, hour) =>
      (this.#sampleCounts[hour] ?? 0) < MIN_SAMPLES_PER_HOUR ? Infinity : mean,
    );
    const smoothed = means.map((mean, hour) =>
      Math.max(mean, means[(hour + 1) % HOURS] ?? mean, means[(hour + HOURS - 1) % HOURS] ?? mean),
    );
    const highest = Math.max(...smoothed.filter(Number.isFinite));
    for (const [hour, mean] of smoothed.entries()) this.#offsets[hour] = Math.min(0, mean - highest) || 0;
  }

  save(): readonly (readonly [number, number])[] {
    return Array.from(
      this.#means,
      (mean, hour) => [Math.round(mean * 1000) / 1000, this.#sampleCounts[hour] ?? 0] as const,
    );
  }

  static restore(saved: readonly (readonly [number, number])[]): WeeklyUsageProfile {
    const week = new WeeklyUsageProfile();
    for (const [hour, [mean, sampleCount]] of saved.slice(0, HOURS).entries()) {
      week.#means[hour] = mean;
      week.#sampleCounts[hour] = sampleCount;
    }
    week.settle();
    return week;
  }
}
