const WORDS = 32;
const SIZE = WORDS * 32;

/** Estimated item count by number of set bits (linear counting): within 1 up to 40 items, within 3 % up to 1,000. */
const ESTIMATED_ITEM_COUNTS = Float64Array.from({ length: SIZE + 1 }, (_, set) =>
  Math.round(SIZE * Math.log(SIZE / (SIZE - Math.min(set, SIZE - 1)))),
);

/** The bit position, from 0 to 1,023, to which an item hashes. */
export type HashBitPosition = number;

/** Hashes with FNV-1a and an extra mixing step, because only ten bits are used. */
export function hashToBitIndex(text: string): HashBitPosition {
  let hash = 0x811c9dc5;
  for (let index = 0; index < text.length; index += 1) hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return (hash ^ (hash >>> 13)) & (SIZE - 1);
}

/** An approximate set in 128 bytes, with one bit per hashed item. */
export class HashedBitSet {
  readonly #words = new Uint32Array(WORDS);
  size = 0;

  static items(size: number): number {
    return ESTIMATED_ITEM_COUNTS[size] ?? 0;
  }

  has(bit: HashBitPosition): boolean {
    return ((this.#words[bit >>> 5] ?? 0) & (1 << (bit & 31))) !== 0;
  }

  /** Sets a bit, and returns whether it was unset before. */
  add(bit: HashBitPosition): boolean {
    if (this.has(bit)) return false;
    this.#words[bit >>> 5] = (this.#words[bit >>> 5] ?? 0) | (1 << (bit & 31));
    this.size += 1;
    return true;
  }

  forEach(visit: (bit: HashBitPosition) => void): void {
    if (this.size === 0) return;
    for (let word = 0; word < WORDS; word += 1) {
      if (this.#words[word] === 0) continue;
      for (let bit = word * 32; bit < word * 32 + 32; bit += 1) if (this.has(bit)) visit(bit);
    }
  }

  clear(): void {
    if (this.size > 0) this.#words.fill(0);
    this.size = 0;
  }
}
