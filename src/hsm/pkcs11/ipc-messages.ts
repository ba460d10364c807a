import { omitUndefined } from '../../core/omit-undefined.ts';
import { type ErrorCode, QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import { UninitialisedTokenError } from './errors.ts';
import type { Pkcs11Library } from './library.ts';
import type { Pkcs11Session } from './session.ts';

/** The user that a process runs as. The first group is the primary group. */
export interface UnixUserAndGroupIds {
  readonly uid: number;
  readonly gids: readonly number[];
}

/**
 * A request to the process that hosts the library. `on` is the target: the process, the library or a session number.
 */
export interface Pkcs11ChildProcessRequest {
  readonly id: number;
  readonly on: 'process' | 'library' | number;
  readonly method: string;
  readonly args: readonly unknown[];
}

interface SerialisedError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly hint?: string;
  /** Marks an `UninitialisedTokenError`, because IPC does not preserve classes. */
  readonly isUninitialisedToken?: boolean;
}

/** A response. `ms` is the time spent in the library, excluding IPC. */
export type Pkcs11ChildProcessReply = { readonly id: number; readonly ms: number } & (
  | { readonly value: unknown }
  | { readonly error: SerialisedError }
);

type Promisified<T> = T extends (...args: infer A) => infer R ? (...args: A) => Promise<R> : never;

/** The library methods that are forwarded to the child process. The parent handles opening and closing separately. */
export type Pkcs11LibraryMethod = Exclude<
  { [K in keyof Pkcs11Library]: Pkcs11Library[K] extends (...args: never) => unknown ? K : never }[keyof Pkcs11Library],
  'openSession' | 'close'
>;

export type Pkcs11SessionMethod = Exclude<keyof Pkcs11Session, 'close'>;

/** A session in the child process, with asynchronous versions of the `Pkcs11Session` methods. */
export type OutOfProcessPkcs11Session = { readonly [K in Pkcs11SessionMethod]: Promisified<Pkcs11Session[K]> };

const isPlainObject = (value: object): boolean => Object.getPrototypeOf(value) === Object.prototype;

/**
 * Replaces secrets with their bytes, for the pipe to quorate's child process. The caller wipes the copies in `bytes`.
 */
export function serialiseSecrets(value: unknown, bytes: Uint8Array[]): unknown {
  if (value instanceof Secret) {
    const copy = value.expose((exposed) => new Uint8Array(exposed));
    bytes.push(copy);
    return { secret: copy };
  }
  if (typeof value !== 'object' || value === null || !isPlainObject(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, serialiseSecrets(one, bytes)]));
}

/** Reverses `serialiseSecrets`. Adds the new secrets to `secrets`, for the caller to wipe. */
export function deserialiseSecrets(value: unknown, secrets: Secret[]): unknown {
  if (typeof value !== 'object' || value === null || !isPlainObject(value)) return value;
  const { secret } = value as { secret?: unknown };
  if (secret instanceof Uint8Array) {
    const restored = new Secret(secret);
    secret.fill(0);
    secrets.push(restored);
    return restored;
  }
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, deserialiseSecrets(one, secrets)]));
}

/** Serialises an error. Anything but a QuorateError is a bug, of which only the name is sent. */
export function serialiseError(error: unknown): SerialisedError {
  if (!(error instanceof QuorateError)) {
    return {
      code: 'bug',
      message: `the process that runs the PKCS#11 library failed (${error instanceof Error ? error.name : 'unknown'})`,
    };
  }
  const { code, message, hint } = error;
  return { code, message, ...omitUndefined({ hint }), isUninitialisedToken: error instanceof UninitialisedTokenError };
}

/** Reverses `serialiseError`. */
export function deserialiseError({ code, message, hint, isUninitialisedToken }: SerialisedError): QuorateError {
  const ErrorClass = isUninitialisedToken === true ? UninitialisedTokenError : QuorateError;
  return new ErrorClass(code, message, { hint });
}
