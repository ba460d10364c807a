import { inspect } from 'node:util';
import { QuorateError } from './errors.ts';

const REDACTED = '[redacted]';

/**
 * Bytes that must not be printed, logged or left in memory: a share, token or password. Every conversion to text gives
 * `[redacted]`. The bytes are copied to a separate allocation (never Node's shared pool), so that `wipe` erases them.
 *
 * Wiping cannot reach copies made by the runtime: a string returned by a prompt, a TLS buffer, or memory that the
 * garbage collector moved. See docs/security.md.
 */
export class Secret {
  #bytes: Uint8Array | undefined;

  /** Copies `bytes`. The caller wipes the original. */
  constructor(bytes: Uint8Array) {
    const copy = new Uint8Array(bytes.length);
    copy.set(bytes);
    this.#bytes = copy;
  }

  /** Creates a secret from a string, as UTF-8. The string itself cannot be wiped. */
  static fromText(text: string): Secret {
    const bytes = new TextEncoder().encode(text);
    try {
      return new Secret(bytes);
    } finally {
      bytes.fill(0);
    }
  }

  /** The number of bytes; 0 after `wipe`. */
  get length(): number {
    return this.#bytes?.length ?? 0;
  }

  get wiped(): boolean {
    return this.#bytes === undefined;
  }

  /**
   * Calls `use` with the bytes themselves, which it must neither keep nor change.
   * @throws QuorateError `bug` after `wipe`.
   */
  expose<T>(use: (bytes: Uint8Array) => T): T {
    if (this.#bytes === undefined) throw new QuorateError('bug', 'a secret was used after it had been wiped');
    return use(this.#bytes);
  }

  /** Returns the secret as a string, for interfaces that accept nothing else (a header, C_Login). */
  exposeText(): string {
    return this.expose((bytes) => new TextDecoder('utf-8', { fatal: false }).decode(bytes));
  }

  /** Compares in constant time. */
  equals(other: Secret): boolean {
    // Loaded lazily: every command loads this file, and few compare secrets.
    const { timingSafeEqual } = process.getBuiltinModule('node:crypto');
    return this.expose((a) => other.expose((b) => a.length === b.length && timingSafeEqual(a, b)));
  }

  /** Returns a copy, which must be wiped separately. */
  clone(): Secret {
    return this.expose((bytes) => new Secret(bytes));
  }

  /** Overwrites the bytes with zeros and drops them. Safe to call twice. */
  wipe(): void {
    this.#bytes?.fill(0);
    this.#bytes = undefined;
  }

  [Symbol.dispose](): void {
    this.wipe();
  }

  toString(): string {
    return REDACTED;
  }

  toJSON(): string {
    return REDACTED;
  }

  [inspect.custom](): string {
    return `Secret ${REDACTED}`;
  }
}
