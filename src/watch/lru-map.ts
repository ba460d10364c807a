import * as v from 'valibot';
import type { WatchRule } from './rule.ts';

/** A map that forgets what was not used for longest, once it is full: its memory does not grow with the logs. */
export class LruMap<T> {
  readonly #most: number;
  readonly #schema: v.GenericSchema<unknown, [string, T][]>;
  readonly #values = new Map<string, T>();

  /** @param schema of what it knows of each key. */
  constructor(most: number, schema: v.GenericSchema<unknown, T>) {
    this.#most = most;
    this.#schema = v.array(v.tuple([v.string(), schema]));
  }

  /** What a rule remembers from one start to the next, if that is all. */
  readonly memory: Required<Pick<WatchRule, 'save' | 'restore'>> = {
    save: () => this.entries,
    restore: (saved) => {
      const read = v.safeParse(this.#schema, saved);
      if (read.success) for (const [key, value] of read.output) this.set(key, value);
    },
  };

  /** What is known of `key`, made by `make` where nothing is. */
  get(key: string, make: () => T): T {
    const value = this.#values.get(key) ?? make();
    this.set(key, value);
    return value;
  }

  /** Returns a value without counting that as a use. */
  peek(key: string): T | undefined {
    return this.#values.get(key);
  }

  delete(key: string): void {
    this.#values.delete(key);
  }

  set(key: string, value: T): void {
    this.#values.delete(key);
    this.#values.set(key, value);
    if (this.#values.size <= this.#most) return;
    const [oldest] = this.#values.keys();
    if (oldest !== undefined) this.#values.delete(oldest);
  }

  /** The least used first. */
  get entries(): readonly (readonly [string, T])[] {
    return [...this.#values];
  }
}
