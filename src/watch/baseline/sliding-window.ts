import { HashedBitSet, type BitIndex } from './bit-set.ts';

/** Half the length of the counting window. */
export const HALF_SLIDING_WINDOW_MS = 5 * 60_000;
/** An entry older than this many half windows is not late: the clock went back. */
const MAX_LATE_HALF_WINDOWS = 12;

/** Counts distinct items in the last five to ten minutes, in constant memory. */
export class SlidingDistinctCounter {
  /** The number of the current half window since 1970. */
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

  /**
   * Advances the window to `half`.
   * @param forget called with each item that leaves the window.
   */
  turn(half: number, forget?: (place: BitIndex) => void): void {
    if (half <= this.#half && half >= this.#half - MAX_LATE_HALF_WINDOWS) return;
    this.#drop(forget);
    if (half !== this.#half + 1) this.#drop(forget);
    this.#half = half;
    this.#size = this.#before.size;
  }

  /** Adds an item. Late items count too, since an attacker may want to hide exactly those. */
  add(place: BitIndex): void {
    if (this.#now.add(place) && !this.#before.has(place)) this.#size += 1;
  }

  #drop(forget?: (place: BitIndex) => void): void {
    if (forget !== undefined) this.#before.forEach(forget);
    this.#before.clear();
    [this.#now, this.#before] = [this.#before, this.#now];
  }
}
