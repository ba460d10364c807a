import { QuorateError } from '../../core/errors.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';

const LABEL = /^[^\p{C}\p{Zl}\p{Zp}]{1,200}$/u;

/**
 * The members of a parsed answer, each taken as what it must be. Written by hand, where everything else has schemas:
 * every command that asks a server loads this, and the schema library would double what that takes.
 *
 * A member that is wrong is noted by its name, never by its value, and a stand-in is returned: call `settle` before
 * anything is used.
 */
export class ResponseFieldReader {
  readonly #record: Readonly<Record<string, unknown>>;
  readonly #wrong: string[] = [];

  constructor(body: unknown) {
    const record = isRecord(body);
    this.#record = record ? body : {};
    if (!record) this.#wrong.push('response body');
  }

  text(key: string): string {
    return this.#take(key, isText, '');
  }

  /** A text that may be missing or null; then, and where it is empty, undefined. */
  textIfAny(key: string): string | undefined {
    return this.#has(key) ? this.text(key) || undefined : undefined;
  }

  /*
   * The next four read informational fields, which a listener may redact and a proxy may alter. A value that is missing,
   * empty or odd is undefined, and is never a reason to refuse the answer.
   */

  /** A short text that can be shown and recorded. */
  label(key: string, shape = LABEL): string | undefined {
    const value = this.#record[key];
    return isText(value) && shape.test(value) && !mayContainSecret(value) ? value : undefined;
  }

  /** An RFC 3339 time, as the server wrote it. */
  timestamp(key: string): string | undefined {
    const value = this.label(key, /^\d{4}-\d\d-\d\dT[\d:.+Z-]{9,30}$/);
    return Number.isNaN(Date.parse(value ?? '')) ? undefined : value;
  }

  /** A whole number from 1. */
  measure(key: string): number | undefined {
    const value = this.#record[key];
    return Number.isSafeInteger(value) && Number(value) > 0 ? Number(value) : undefined;
  }

  claim(key: string): boolean | undefined {
    const value = this.#record[key];
    return typeof value === 'boolean' ? value : undefined;
  }

  flag(key: string): boolean {
    return this.#take(key, (value) => typeof value === 'boolean', false);
  }

  flagIfAny(key: string): boolean {
    return this.#has(key) && this.flag(key);
  }

  /** A whole number from 0. */
  count(key: string): number {
    return this.#take(key, (value): value is number => Number.isSafeInteger(value) && Number(value) >= 0, 0);
  }

  texts(key: string): readonly string[] {
    return this.#take(key, (value): value is string[] => Array.isArray(value) && value.every(isText), []);
  }

  /** A list that may be missing or null. */
  textsIfAny(key: string): readonly string[] {
    return this.#has(key) ? this.texts(key) : [];
  }

  /** Whether nothing was wrong so far. */
  get sound(): boolean {
    return this.#wrong.length === 0;
  }

  /** @throws QuorateError `server-response` naming the members that were wrong. */
  settle(peer: string, path: string): void {
    if (this.sound) return;
    throw new QuorateError(
      'server-response',
      `${peer} sent an unexpected response to ${path} (invalid: ${this.#wrong.join(', ')})`,
      {
        hint: 'Check that the address belongs to an OpenBao or HashiCorp Vault server.',
      },
    );
  }

  #has(key: string): boolean {
    return this.#record[key] !== undefined && this.#record[key] !== null;
  }

  #take<T>(key: string, is: (value: unknown) => value is T, instead: T): T {
    const value = Object.hasOwn(this.#record, key) ? this.#record[key] : undefined;
    if (is(value)) return value;
    this.#wrong.push(key);
    return instead;
  }
}

export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isText(value: unknown): value is string {
  return typeof value === 'string';
}
