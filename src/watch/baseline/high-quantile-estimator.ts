/** Buckets are 5 % wide, and cover values from 1/20 to about 1,000. */
const STEP = Math.log(1.05);
const LOWEST = -60;
const BUCKETS = 205;

/** The fraction of all values that the tail is fitted to. */
const TAIL_FRACTION = 0.01;

/** A heavier tail than this reflects a few outliers rather than future values. */
const MAX_PARETO_SHAPE = 0.3;

/**
 * Estimates high quantiles of a stream. Keeps a decaying histogram with logarithmic buckets (as in DDSketch), and fits
 * a generalised Pareto distribution to its highest values (peaks over threshold; Siffer et al., KDD 2017), to
 * extrapolate beyond the number of values seen.
 */
export class UpperTailEstimator {
  readonly #buckets = new Float64Array(BUCKETS);
  #weight = 0;

  /** The effective number of values, after decay. */
  get weight(): number {
    return this.#weight;
  }

  add(value: number): void {
    const index = Math.min(BUCKETS - 1, Math.max(0, Math.round(Math.log(value) / STEP) - LOWEST));
    this.#buckets[index] = (this.#buckets[index] ?? 0) + 1;
    this.#weight += 1;
  }

  /** Multiplies the weight of all values by `factor`. */
  fade(factor: number): void {
    for (let index = 0; index < BUCKETS; index += 1) this.#buckets[index] = (this.#buckets[index] ?? 0) * factor;
    this.#weight *= factor;
  }

  /**
   * Returns the value that only the fraction `fraction` of values will exceed, with a margin for the tail's small sample
   * size.
   */
  limit(fraction: number): number {
    const { start, above } = this.#findTail();
    const threshold = getBucketValue(start - 0.5);
    const margin = 1 + 2 / Math.sqrt(above);
    const odds = (fraction * this.#weight) / above;
    if (!(odds < 1)) return threshold * margin;
    const { shape, scale } = this.#fit(start, above, threshold);
    const excess = Math.abs(shape) < 1e-3 ? -scale * Math.log(odds) : (scale / shape) * (odds ** -shape - 1);
    // The fit assumes similar values, so also use the empirical quantile, which captures rare dissimilar ones.
    return Math.max(threshold + excess, this.#empiricalQuantile(fraction)) * margin;
  }

  #empiricalQuantile(fraction: number): number {
    let above = 0;
    let index = BUCKETS;
    while (index > 0 && above <= fraction * this.#weight) above += this.#buckets[(index -= 1)] ?? 0;
    return getBucketValue(index + 0.5);
  }

  /** Returns the first bucket of the top 1 % and the weight of the values from there on. */
  #findTail(): { readonly start: number; readonly above: number } {
    let above = 0;
    let start = BUCKETS;
    while (start > 0 && above < TAIL_FRACTION * this.#weight) above += this.#buckets[(start -= 1)] ?? 0;
    return { start, above };
  }

  /** Fits the distribution by probability-weighted moments (Hosking and Wallis, 1987), which work with few values. */
  #fit(start: number, above: number, threshold: number): { readonly shape: number; readonly scale: number } {
    let mean = 0;
    let weighted = 0;
    let higher = 1;
    for (let index = start; index < BUCKETS; index += 1) {
      const fraction = (this.#buckets[index] ?? 0) / above;
      const excess = getBucketValue(index) - threshold;
      higher -= fraction;
      mean += fraction * excess;
      weighted += fraction * excess * (higher + fraction / 2);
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

const getBucketValue = (index: number): number => Math.exp((index + LOWEST) * STEP);
