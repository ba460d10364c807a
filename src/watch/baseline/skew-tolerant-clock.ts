const HOUR_MS = 3_600_000;

/**
 * The time by which entries are counted. Clocks go back, and one server's may be hours or years off for a while: then its
 * entries count as if they came when the others' do, so that nothing is forgotten and nobody goes unseen by it.
 */
export class SkewTolerantClock {
  #now: number | undefined;
  /** What it was before it leapt, for as long as nobody has gone on from there. */
  #before: number | undefined;
  #skew = 0;

  at(time: number): number {
    if (this.#now !== undefined && !near(time, this.#now)) {
      if (near(time - this.#skew, this.#now)) return time - this.#skew;
      if (this.#before !== undefined && near(time, this.#before)) {
        // Others go on where it was before the leap: the leap was one server's alone.
        this.#skew = this.#now - time;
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

const near = (one: number, other: number): boolean => Math.abs(one - other) <= HOUR_MS;
