const HOUR_MS = 3_600_000;

/** Those who stand out together. */
export interface CorrelatedSpikeGroup {
  /** The one that did so first. */
  readonly first: string;
  readonly size: number;
}

/** Whether many identities stand out at once, each within an hour of the one before: then something is down. */
export class CorrelatedSpikeTracker {
  #first = '';
  #size = 0;
  #since = -Infinity;
  #last = -Infinity;

  join(id: string, at: number): CorrelatedSpikeGroup {
    if (Math.abs(at - this.#last) > HOUR_MS) [this.#first, this.#size, this.#since] = [id, 0, at];
    this.#last = at;
    this.#size += 1;
    return { first: this.#first, size: this.#size };
  }

  /** Whether there was one in an hour since 1970, which then says nothing of what is normal. */
  wasThere(hour: number): boolean {
    return this.#size > 2 && this.#since < (hour + 1) * HOUR_MS && this.#last >= hour * HOUR_MS;
  }
}
