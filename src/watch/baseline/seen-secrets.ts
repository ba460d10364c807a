import { HashedBitSet, type HashedBitSetIndex } from './bit-set.ts';

/** With more, too many others would be taken for known: then what was not seen for longest is forgotten. */
const MAX_RECENT_SECRETS = 200;

/** What somebody has read before, in memory that does not grow. */
export class SeenSecretSet {
  #recent = new HashedBitSet();
  #older = new HashedBitSet();

  constructor(places: readonly HashedBitSetIndex[] = []) {
    for (const place of places) this.add(place);
  }

  has(place: HashedBitSetIndex): boolean {
    if (this.#recent.has(place)) return true;
    if (!this.#older.has(place)) return false;
    this.add(place);
    return true;
  }

  add(place: HashedBitSetIndex): void {
    if (!this.#recent.add(place) || this.#recent.size < MAX_RECENT_SECRETS) return;
    this.#older = this.#recent;
    this.#recent = new HashedBitSet();
  }

  /** For the constructor. */
  save(): readonly HashedBitSetIndex[] {
    const places = new Set<HashedBitSetIndex>();
    for (const bits of [this.#older, this.#recent]) bits.forEach((place) => places.add(place));
    return [...places];
  }
}
