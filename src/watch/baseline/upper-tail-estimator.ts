/** Buckets are 5 % wide, from a twentieth to some 1,000 times. */
const STEP = Math.log(1.05);
const LOWEST = -60;
const BUCKETS = 205;

/** The share of all values that the tail is fitted to. */
const TAIL_FRACTION = 0.01;

/** A heavier tail than this says more of a few odd values than of what is to come. */
const MAX_PARETO_SHAPE = 0.3;

/**
 * How far values go, learnt from a stream: a histogram whose buckets are a constant factor wide (as DDSketch's), which can
 * forget, and a generalised Pareto distribution over its highest values (peaks over threshold; Siffer et al., KDD 2017),
 * which says what is to be expected once in more values than there have been.
 */
export class UpperTailEstimator {
  readonly #buckets = new Float64Array(BUCKETS);
  #weight = 0;

  /** How many values it is learnt from, less what is forgotten. */
  get weight(): number {
    return this.#weight;
  }

  add(value: number): void {
    const index = Math.min(BUCKETS - 1, Math.max(0, Math.round(Math.log(value) / STEP) - LOWEST));
    this.#buckets[index] = (this.#buckets[index] ?? 0) + 1;
    this.#weight += 1;
  }

  /** Leaves this share of the weight of all that was added. */
  fade(share: number): void {
    for (let index = 0; index < BUCKETS; index += 1) this.#buckets[index] = (this.#buckets[index] ?? 0) * share;
    this.#weight *= share;
  }

  /** What only this share of the values will be above, with a margin for how few the highest are that say so. */
  limit(share: number): number {
    const { start, above } = this.#top();
    const threshold = valueOf(start - 0.5);
    const margin = 1 + 2 / Math.sqrt(above);
    const odds = (share * this.#weight) / above;
    if (!(odds < 1)) return threshold * margin;
    const { shape, scale } = this.#fit(start, above, threshold);
    const beyond = Math.abs(shape) < 1e-3 ? -scale * Math.log(odds) : (scale / shape) * (odds ** -shape - 1);
    // The fit is to many alike; a few that are unlike them are seen only in what there was.
    return Math.max(threshold + beyond, this.#seen(share)) * margin;
  }

  #seen(share: number): number {
    let above = 0;
    let index = BUCKETS;
    while (index > 0 && above <= share * this.#weight) above += this.#buckets[(index -= 1)] ?? 0;
    return valueOf(index + 0.5);
  }

  /** Where the highest hundredth starts, and how many values that is. */
  #top(): { readonly start: number; readonly above: number } {
    let above = 0;
    let start = BUCKETS;
    while (start > 0 && above < TAIL_FRACTION * this.#weight) above += this.#buckets[(start -= 1)] ?? 0;
    return { start, above };
  }

  /** By probability-weighted moments (Hosking and Wallis, 1987), which few values are enough for. */
  #fit(start: number, above: number, threshold: number): { readonly shape: number; readonly scale: number } {
    let mean = 0;
    let weighted = 0;
    let higher = 1;
    for (let index = start; index < BUCKETS; index += 1) {
      const share = (this.#buckets[index] ?? 0) / above;
      const excess = valueOf(index) - threshold;
      higher -= share;
      mean += share * excess;
      weighted += share * excess * (higher + share / 2);
    }
    const shape = Math.min(MAX_PARETO_SHAPE, Math.max(-0.5, 2 - mean / (mean - 2 * weighted)));
    return { shape, scale: mean * (1 - shape) };
  }

  save(): readonly number[] {
    return Array.from(this.#buckets, (weight) => Math.round(weight * 1000) / 1000);
  }

  static restore(buckets: readonly number[]): UpperTailEstimator {
    const tail = new UpperTailEstimator();
    tail.#buckets.set(buckets.slice(0, BUCKETS));
    for (const weight of tail.#buckets) tail.#weight += weight;
    return tail;
  }
}

const valueOf = (index: number): number => Math.exp((index + LOWEST) * STEP);
