const HOUR_MS = 3_600_000;

/**
 * Maps entry times to a consistent clock. Clocks go back, and one server's may be off by hours or years for a while.
 * Its entries are then shifted to the other servers' time, so that no history is lost and no activity is missed.
 */
export class SkewTolerantClock {
  #now: number | undefined;
  /** The time before the last jump, until another entry continues from there. */
  #before: number | undefined;
  #skewMs = 0;

  at(time: number): number {
    if (this.#now !== undefined && !isWithinAnHour(time, this.#now)) {
      if (isWithinAnHour(time - this.#skewMs, this.#now)) return time - this.#skewMs;
      if (this.#before !== undefined && isWithinAnHour(time, this.#before)) {
        // Other servers continue at the time before the jump, so only one server's clock jumped.
        this.#skewMs = this.#now - time;
        this.#before = undefined;
      } else {
        this.#before = this.#now;
      }
      this.#now = time;
    }
    this.#now = Math.max(time, this.#now ?? time);
    return time;
  }
}

const isWithinAnHour = (one: number, other: number): boolean => Math.abs(one - other) <= HOUR_MS;
