import { QuorateError } from '../../core/errors.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';

/**
 * Reads typed fields from a parsed response. Hand-written rather than a schema, because every command that contacts a
 * server loads it, and the schema library would double the load time.
 *
 * An invalid field is recorded by name, never by value, and a placeholder is returned. Call `settle` before using any
 * value.
 */
export class ResponseFieldReader {
  readonly #record: Readonly<Record<string, unknown>>;
  readonly #invalidFields: string[] = [];

  constructor(body: unknown) {
    const record = isRecord(body);
    this.#record = record ? body : {};
    if (!record) this.#invalidFields.push('response body');
  }

  text(key: string): string {
    return this.#readField(key, isText, '');
  }

  /** Reads an optional string. Returns undefined if it is missing, null or empty. */
  textIfAny(key: string): string | undefined {
    return this.#has(key) ? this.text(key) || undefined : undefined;
  }

  /*
   * The next four methods read informational fields, which a listener may redact and a proxy may alter. A missing, empty
   * or malformed value yields undefined, and never invalidates the response.
   */

  /** Reads a short string that is safe to print and record. */
  label(key: string, pattern = /^[^\p{C}\p{Zl}\p{Zp}]{1,200}$/u): string | undefined {
    const value = this.#record[key];
    return isText(value) && pattern.test(value) && !mayContainSecret(value) ? value : undefined;
  }

  /** Reads an RFC 3339 time, as the server wrote it. */
  timestamp(key: string): string | undefined {
    const value = this.label(key, /^\d{4}-\d\d-\d\dT[\d:.+Z-]{9,30}$/);
    return Number.isNaN(Date.parse(value ?? '')) ? undefined : value;
  }

  /** Reads a positive integer. */
  measure(key: string): number | undefined {
    const value = this.#record[key];
    return Number.isSafeInteger(value) && Number(value) > 0 ? Number(value) : undefined;
  }

  claim(key: string): boolean | undefined {
    const value = this.#record[key];
    return typeof value === 'boolean' ? value : undefined;
  }

  flag(key: string): boolean {
    return this.#readField(key, (value) => typeof value === 'boolean', false);
  }

  flagIfAny(key: string): boolean {
    return this.#has(key) && this.flag(key);
  }

  /** Reads a non-negative integer. */
  count(key: string): number {
    return this.#readField(key, (value): value is number => Number.isSafeInteger(value) && Number(value) >= 0, 0);
  }

  texts(key: string): readonly string[] {
    return this.#readField(key, (value): value is string[] => Array.isArray(value) && value.every(isText), []);
  }

  /** Reads a list of strings that may be missing or null. */
  textsIfAny(key: string): readonly string[] {
    return this.#has(key) ? this.texts(key) : [];
  }

  /** Whether all fields read so far were valid. */
  get sound(): boolean {
    return this.#invalidFields.length === 0;
  }

  /** @throws QuorateError `server-response`, naming the invalid fields. */
  settle(peer: string, path: string): void {
    if (this.sound) return;
    throw new QuorateError(
      'server-response',
      `${peer} sent an unexpected response to ${path} (invalid: ${this.#invalidFields.join(', ')})`,
      {
        hint: 'Check that the address belongs to an OpenBao or HashiCorp Vault server.',
      },
    );
  }

  #has(key: string): boolean {
    return this.#record[key] !== undefined && this.#record[key] !== null;
  }

  #readField<T>(key: string, isValid: (value: unknown) => value is T, placeholder: T): T {
    const value = Object.hasOwn(this.#record, key) ? this.#record[key] : undefined;
    if (isValid(value)) return value;
    this.#invalidFields.push(key);
    return placeholder;
  }
}

export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isText(value: unknown): value is string {
  return typeof value === 'string';
}
