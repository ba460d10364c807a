import { isDeepStrictEqual } from 'node:util';
import { type ErrorCode, isQuorateError, QuorateError } from '../core/errors.ts';
import { retry } from '../core/retry.ts';
import { isRecord } from '../vault/responses/field-reader.ts';
import { updateKvV2Entry, type VaultRequester, type KvV2Entry, type KvV2Location } from '../vault/kv/check-and-set.ts';

type Fields = Readonly<Record<string, unknown>>;

/**
 * Parses the fields that a rotation program printed. Returns undefined unless they form a non-empty JSON object, with
 * no null or empty field (which `jq` prints for a missing one) and no integer that JavaScript would round.
 */
export function parseSecretFields(stdout: Uint8Array): Fields | undefined {
  const rejectUnsafeInteger = (_: string, value: unknown): unknown => {
    if (typeof value === 'number' && Number.isInteger(value) && !Number.isSafeInteger(value)) throw new RangeError();
    return value;
  };
  try {
    const fields: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(stdout), rejectUnsafeInteger);
    if (!isRecord(fields) || Object.keys(fields).length === 0) return undefined;
    return Object.values(fields).some((value) => value === null || value === '') ? undefined : fields;
  } catch {
    // The error would quote the value.
    return undefined;
  }
}

/** Reports whether a secret has these fields with these values. */
export const secretMatchesFieldValues = (data: unknown, fields: Fields): boolean =>
  isRecord(data) &&
  Object.entries(fields).every(([name, value]) => Object.hasOwn(data, name) && isDeepStrictEqual(data[name], value));

/**
 * Checks that the rotation program's output changes at least one existing field. Storing other output, such as an API
 * error, would reset the secret's age and leave the old value in use.
 * @throws QuorateError `program-failed`.
 */
export function assertRotationChangesSecret(path: string, data: unknown, fields: Fields): void {
  const existing = isRecord(data) ? data : {};
  const matching = Object.keys(fields).filter((name) => Object.hasOwn(existing, name));
  if (matching.some((name) => !isDeepStrictEqual(existing[name], fields[name]))) return;
  if (matching.length > 0) {
    throw new QuorateError('program-failed', `the rotation program printed the values that ${path} already has`, {
      hint: 'Nothing was written. Check that the rotation program generates a new value.',
    });
  }
  // The printed field names are not shown, because a program may print a secret as a name.
  throw new QuorateError('program-failed', `the rotation program printed none of the fields of ${path}`, {
    hint: `Nothing was written. If the program created a new value, revoke it. The program must print at least one of these fields: ${Object.keys(existing).slice(0, 10).join(', ')}.`,
  });
}

/** Errors that are worth retrying. */
const TRANSIENT_ERROR_CODES: ReadonlySet<ErrorCode> = new Set([
  ...(['server-unreachable', 'server-timeout', 'server-error', 'rate-limited'] as const),
  ...(['sealed', 'not-ready', 'leader-changed', 'outcome-unknown'] as const),
]);
const STORE_TIMEOUT_MS = 60_000;

/**
 * Writes new fields to a secret unless it has changed since `original`. Other fields are kept. After a lost response, reads
 * the secret to learn the outcome.
 * @param timeoutMs the time for which an unresponsive server is retried.
 * @returns the version that has the new fields.
 * @throws QuorateError `outcome-unknown` if the fields may be stored now or later. With any other code they are not
 * stored: `secret-conflict` if another client wrote, and as `updateKvV2Entry`.
 */
export async function storeSecretFields(
  requester: VaultRequester,
  location: KvV2Location,
  original: KvV2Entry,
  fields: Fields,
  timeoutMs = STORE_TIMEOUT_MS,
): Promise<number> {
  /** `isOpen`: a write was sent and its outcome is unknown. `isRefused`: the last request was a rejected write. */
  const writes = { isOpen: false, isRefused: false };
  const trackingRequester: VaultRequester = {
    async request(method, ...call) {
      writes.isRefused = false;
      if (method !== 'POST') return requester.request(method, ...call);
      const wasOpen = writes.isOpen;
      writes.isOpen = true;
      const response = await requester.request(method, ...call);
      writes.isRefused = response.status >= 400 && response.status < 500;
      if (writes.isRefused) writes.isOpen = wasOpen;
      return response;
    },
  };
  let storedVersion = 0;
  const change = (data: unknown, version: number): object | undefined => {
    if (secretMatchesFieldValues(data, fields)) {
      storedVersion = version;
      return undefined;
    }
    if (version === original.version && isRecord(data)) return { ...data, ...fields };
    // Any of our writes that is still in flight will now fail its check-and-set.
    throw new QuorateError(
      'secret-conflict',
      `another client changed ${location.mount}/${location.path} during the rotation`,
    );
  };
  try {
    await retry(() => updateKvV2Entry(trackingRequester, location, change), {
      timeoutMs,
      firstDelayMs: 1_000,
      maxDelayMs: 2_000,
      retryError: ({ code }) => TRANSIENT_ERROR_CODES.has(code) && !writes.isRefused,
    });
    return storedVersion;
  } catch (error) {
    if (!isQuorateError(error) || error.code === 'secret-conflict') throw error;
    if (!writes.isOpen && error.code !== 'outcome-unknown') throw error;
    throw new QuorateError(
      'outcome-unknown',
      `it is not known whether the new secret value is stored: ${error.message}`,
    );
  }
}
