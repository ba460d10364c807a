import { HashedBitSet, type HashedBitSetIndex } from './bit-set.ts';

/** How long half of what is counted together takes. */
export const HALF_SLIDING_WINDOW_MS = 5 * 60_000;
/** What is older than so many halves is not late: the clock went back. */
const MAX_LATE_HALF_WINDOWS = 12;

/** Counts different items in the last five to ten minutes, in memory that does not grow. */
export class SlidingDistinctCounter {
  /** The half that an item was last seen in, since 1970. */
  #half: number;
  #now = new HashedBitSet();
  #before = new HashedBitSet();
  #size = 0;

  constructor(half: number) {
    this.#half = half;
  }

  get count(): number {
    return HashedBitSet.items(this.#size);
  }

  /** Goes on to the present. @param forget gets what is no longer counted */
  turn(half: number, forget?: (place: HashedBitSetIndex) => void): void {
    if (half <= this.#half && half >= this.#half - MAX_LATE_HALF_WINDOWS) return;
    this.#drop(forget);
    if (half !== this.#half + 1) this.#drop(forget);
    this.#half = half;
    this.#size = this.#before.size;
  }

  /** What comes late counts all the same: it may well be what somebody wants to hide. */
  add(place: HashedBitSetIndex): void {
    if (this.#now.add(place) && !this.#before.has(place)) this.#size += 1;
  }

  #drop(forget?: (place: HashedBitSetIndex) => void): void {
    if (forget !== undefined) this.#before.forEach(forget);
    this.#before.clear();
    [this.#now, this.#before] = [this.#before, this.#now];
  }
}
