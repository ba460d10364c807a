import { HashedBitSet, type HashBitPosition } from './bit-set.ts';

/** Half the length of the counting window. */
export const HALF_SLIDING_WINDOW_MS = 5 * 60_000;
/** An entry older than this many half windows is not late: the clock went back. */
const MAX_LATE_HALF_WINDOWS = 12;

/** Counts distinct items in the last five to ten minutes, in constant memory. */
export class SlidingDistinctCounter {
  /** The number of the current half window since 1970. */
  #halfWindow: number;
  #current = new HashedBitSet();
  #previous = new HashedBitSet();
  #size = 0;

  constructor(halfWindow: number) {
    this.#halfWindow = halfWindow;
  }

  get count(): number {
    return HashedBitSet.items(this.#size);
  }

  /**
   * Advances the window to `halfWindow`.
   * @param onExpired called with each item that leaves the window.
   */
  turn(halfWindow: number, onExpired?: (bit: HashBitPosition) => void): void {
    if (halfWindow <= this.#halfWindow && halfWindow >= this.#halfWindow - MAX_LATE_HALF_WINDOWS) return;
    this.#drop(onExpired);
    if (halfWindow !== this.#halfWindow + 1) this.#drop(onExpired);
    this.#halfWindow = halfWindow;
    this.#size = this.#previous.size;
  }

  /** Adds an item. Late items count too, since an attacker may want to hide exactly those. */
  add(bit: HashBitPosition): void {
    if (this.#current.add(bit) && !this.#previous.has(bit)) this.#size += 1;
  }

  #drop(onExpired?: (bit: HashBitPosition) => void): void {
    if (onExpired !== undefined) this.#previous.forEach(onExpired);
    this.#previous.clear();
    [this.#current, this.#previous] = [this.#previous, this.#current];
  }
}
