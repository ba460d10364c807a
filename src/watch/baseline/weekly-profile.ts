const HOURS = 168;
/** An hour that fewer identities were seen in is taken as any other. */
const MIN_SAMPLES_PER_HOUR = 20;

/**
 * How much lower than the highest of the week each hour is, for all identities together, as logarithms. Each hour counts
 * as the busiest of itself and its neighbours, so that summer time and late jobs make no difference.
 */
export class WeeklyUsageProfile {
  readonly #means = new Float64Array(HOURS);
  readonly #seen = new Float64Array(HOURS);
  readonly #low = new Float64Array(HOURS);

  /** @param hour since 1970 @param difference of an identity's count in it to what is usual for the identity */
  add(hour: number, difference: number): void {
    const at = hour % HOURS;
    const seen = Math.min(500, (this.#seen[at] ?? 0) + 1);
    this.#seen[at] = seen;
    this.#means[at] = (this.#means[at] ?? 0) + (difference - (this.#means[at] ?? 0)) / seen;
  }

  /** Zero in the busiest hours, less in others. */
  at(hour: number): number {
    return this.#low[hour % HOURS] ?? 0;
  }

  /** Lets `at` answer by what was added. */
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
