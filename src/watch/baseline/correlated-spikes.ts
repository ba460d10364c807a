const HOUR_MS = 3_600_000;

/** Identities that spike together. */
export interface CorrelatedSpikeGroup {
  /** The identity that spiked first. */
  readonly first: string;
  readonly size: number;
}

/** Groups spikes that each follow the previous one within an hour. Many at once indicate an outage. */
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

  /** Reports whether a group spiked in the given hour since 1970, which makes that hour unfit for learning. */
  wasThere(hour: number): boolean {
    return this.#size > 2 && this.#since < (hour + 1) * HOUR_MS && this.#last >= hour * HOUR_MS;
  }
}
