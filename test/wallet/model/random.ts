export type WeightedEvent<A extends unknown[] = []> = readonly [
  weight: number,
  name: string,
  play: (...args: A) => unknown,
];

/** Mulberry32, so that a seed names a history. */
export class Random {
  #state: number;

  constructor(seed: number) {
    this.#state = seed;
  }

  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  below(limit: number): number {
    return Math.floor(this.next() * limit);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }

  /** Drops some kinds of event and favours others, because rare sequences are then common in some histories. */
  varyWeights<A extends unknown[]>(events: readonly WeightedEvent<A>[]): WeightedEvent<A>[] {
    return events.map(([weight, name, play]) => [weight * this.pick([0.1, 1, 1, 3]), name, play]);
  }

  pickEvent<E extends readonly [number, ...unknown[]]>(events: readonly E[]): E {
    let left = this.next() * events.reduce((sum, [weight]) => sum + weight, 0);
    return events.find(([weight]) => (left -= weight) < 0) as E;
  }
}
