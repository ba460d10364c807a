import * as v from 'valibot';
import type { WatchRule } from './rule.ts';

/** A bounded map that evicts the least recently used entry, so that memory does not grow with the logs. */
export class LruMap<T> {
  readonly #maxSize: number;
  readonly #schema: v.GenericSchema<unknown, [string, T][]>;
  readonly #values = new Map<string, T>();

  /** @param schema validates the values on restore. */
  constructor(maxSize: number, schema: v.GenericSchema<unknown, T>) {
    this.#maxSize = maxSize;
    this.#schema = v.array(v.tuple([v.string(), schema]));
  }

  /** `save` and `restore` for a rule whose only state is this map. */
  readonly memory: Required<Pick<WatchRule, 'save' | 'restore'>> = {
    save: () => this.entries,
    restore: (saved) => {
      const parsed = v.safeParse(this.#schema, saved);
      if (parsed.success) for (const [key, value] of parsed.output) this.set(key, value);
    },
  };

  /** Returns the value for `key`, creating it with `create` if it is missing. */
  get(key: string, create: () => T): T {
    const value = this.#values.get(key) ?? create();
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
    if (this.#values.size <= this.#maxSize) return;
    const [oldest] = this.#values.keys();
    if (oldest !== undefined) this.#values.delete(oldest);
  }

  /** The entries, least recently used first. */
  get entries(): readonly (readonly [string, T])[] {
    return [...this.#values];
  }
}
