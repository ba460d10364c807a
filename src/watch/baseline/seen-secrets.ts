import { HashedBitSet, type BitIndex } from './bit-set.ts';

/** With more entries, hash collisions would hide too many new secrets, so the least recently seen ones are dropped. */
const MAX_RECENT_SECRETS = 200;

/** The secrets that an identity has read before, in constant memory. */
export class SeenSecretSet {
  #recent = new HashedBitSet();
  #older = new HashedBitSet();

  constructor(places: readonly BitIndex[] = []) {
    for (const place of places) this.add(place);
  }

  has(place: BitIndex): boolean {
    if (this.#recent.has(place)) return true;
    if (!this.#older.has(place)) return false;
    this.add(place);
    return true;
  }

  add(place: BitIndex): void {
    if (!this.#recent.add(place) || this.#recent.size < MAX_RECENT_SECRETS) return;
    this.#older = this.#recent;
    this.#recent = new HashedBitSet();
  }

  /** Returns the state for the constructor. */
  save(): readonly BitIndex[] {
    const places = new Set<BitIndex>();
    for (const bits of [this.#older, this.#recent]) bits.forEach((place) => places.add(place));
    return [...places];
  }
}
