import { HashedBitSet, type HashBitPosition } from './bit-set.ts';

/** With more entries, hash collisions would hide too many new secrets, so the least recently seen ones are dropped. */
const MAX_RECENT_SECRETS = 200;

/** The secrets that an identity has read before, in constant memory. */
export class SeenSecretSet {
  #recent = new HashedBitSet();
  #older = new HashedBitSet();

  constructor(indexes: readonly HashBitPosition[] = []) {
    for (const bit of indexes) this.add(bit);
  }

  has(bit: HashBitPosition): boolean {
    if (this.#recent.has(bit)) return true;
    if (!this.#older.has(bit)) return false;
    this.add(bit);
    return true;
  }

  add(bit: HashBitPosition): void {
    if (!this.#recent.add(bit) || this.#recent.size < MAX_RECENT_SECRETS) return;
    this.#older = this.#recent;
    this.#recent = new HashedBitSet();
  }

  /** Returns the state for the constructor. */
  save(): readonly HashBitPosition[] {
    const indexes = new Set<HashBitPosition>();
    for (const bits of [this.#older, this.#recent]) bits.forEach((bit) => indexes.add(bit));
    return [...indexes];
  }
}
