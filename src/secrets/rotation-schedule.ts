import { parseDuration } from '../core/duration.ts';
import { ResponseFieldReader, isRecord } from '../vault/responses/field-reader.ts';

/** A secret's KV metadata. Its value is never read for this. */
export interface SecretMetadata {
  /** The path, as for `bao kv get`. */
  readonly path: string;
  /** The `owner` and `rotate-every` entries of `custom_metadata`, unvalidated. */
  readonly owner: string | undefined;
  readonly rotateEvery: string | undefined;
  readonly version: number;
  /** The time at which this version was written, in milliseconds since 1970. */
  readonly written: number;
}

/**
 * Parses a KV version 2 response for `metadata/PATH`. Returns undefined if there is no current value: it was deleted,
 * or only metadata exists.
 * @throws QuorateError `server-response`.
 */
export function parseSecretMetadata(path: string, data: unknown, now: number): SecretMetadata | undefined {
  const reader = new ResponseFieldReader(data);
  const version = reader.count('current_version');
  reader.settle('the server', `the metadata of ${path}`);
  if (version === 0) return undefined;
  const { versions, custom_metadata: custom } = data as Readonly<Record<string, unknown>>;
  const current = new ResponseFieldReader(isRecord(versions) ? versions[version] : undefined);
  const written = Date.parse(current.text('created_time'));
  const deletionTime = current.textIfAny('deletion_time');
  const isDestroyed = current.flagIfAny('destroyed');
  current.settle('the server', `the metadata of ${path}`);
  // A version with a future deletion time still exists.
  if (isDestroyed || (deletionTime !== undefined && !(Date.parse(deletionTime) > now))) return undefined;
  const readCustomField = (name: string): string | undefined => {
    const value = isRecord(custom) ? custom[name] : undefined;
    return typeof value === 'string' && value.trim() !== '' ? value.trim() : undefined;
  };
  return { path, owner: readCustomField('owner'), rotateEvery: readCustomField('rotate-every'), version, written };
}

/** `unclear`: the due date is unknown, because `rotate-every` or the creation time is invalid. */
export type SecretRotationStatus = 'due' | 'soon' | 'good' | 'unscheduled' | 'unclear';

export interface RotationSchedule {
  /** Milliseconds since 1970. */
  readonly now: number;
  /** The rotation interval in seconds for secrets without `rotate-every`. */
  readonly defaultIntervalSeconds: number | undefined;
  /** A secret that becomes due within this many seconds is `soon`. */
  readonly warningWindowSeconds: number;
}

/** Returns a secret's rotation status, and its due date in milliseconds since 1970 if known. */
export function evaluateRotationDue(
  { rotateEvery, written }: SecretMetadata,
  { now, defaultIntervalSeconds, warningWindowSeconds }: RotationSchedule,
): { readonly state: SecretRotationStatus; readonly due: number | undefined } {
  const interval = rotateEvery === undefined ? defaultIntervalSeconds : parseDuration(rotateEvery);
  if (interval === undefined) return { state: rotateEvery === undefined ? 'unscheduled' : 'unclear', due: undefined };
  const due = written + interval * 1000;
  // An unparsable creation time must not count as `good`.
  if (Number.isNaN(due)) return { state: 'unclear', due: undefined };
  return { state: due <= now ? 'due' : due <= now + warningWindowSeconds * 1000 ? 'soon' : 'good', due };
}
