const HOURS = 168;
/** An hour with fewer samples is not given a lower threshold. */
const MIN_SAMPLES_PER_HOUR = 20;

/**
 * How far each hour of the week is below the busiest one, as a logarithm, across all identities. Each hour takes the
 * maximum of itself and its neighbours, to tolerate daylight saving time and late jobs.
 */
export class WeeklyUsageProfile {
  readonly #means = new Float64Array(HOURS);
  readonly #seen = new Float64Array(HOURS);
  readonly #low = new Float64Array(HOURS);

  /**
   * @param hour the hour since 1970.
   * @param difference an identity's level in that hour minus its typical level.
   */
  add(hour: number, difference: number): void {
    const at = hour % HOURS;
    const seen = Math.min(500, (this.#seen[at] ?? 0) + 1);
    this.#seen[at] = seen;
    this.#means[at] = (this.#means[at] ?? 0) + (difference - (this.#means[at] ?? 0)) / seen;
  }

  /** Returns an hour's offset: zero for the busiest hours, negative for others. */
  at(hour: number): number {
    return this.#low[hour % HOURS] ?? 0;
  }

  /** Recomputes the offsets that `at` returns from the samples. */
  settle(): void {
    const known = Array.from(this.#means, (mean, hour) =>
      (this.#seen[hour] ?? 0) < MIN_SAMPLES_PER_HOUR ? Infinity : mean,
    );
    const around = known.map((mean, hour) =>
      Math.max(mean, known[(hour + 1) % HOURS] ?? mean, known[(hour + HOURS - 1) % HOURS] ?? mean),
    );
    const highest = Math.max(...around.filter(Number.isFinite));
    for (const [hour, mean] of around.entries()) this.#low[hour] = Math.min(0, mean - highest) || 0;
  }

  save(): readonly (readonly [number, number])[] {
    return Array.from(this.#means, (mean, hour) => [Math.round(mean * 1000) / 1000, this.#seen[hour] ?? 0] as const);
  }

  static restore(saved: readonly (readonly [number, number])[]): WeeklyUsageProfile {
    const week = new WeeklyUsageProfile();
    for (const [hour, [mean, seen]] of saved.slice(0, HOURS).entries()) {
      week.#means[hour] = mean;
      week.#seen[hour] = seen;
    }
    week.settle();
    return week;
  }
}
