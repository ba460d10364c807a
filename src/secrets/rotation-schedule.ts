import { parseDuration } from '../core/duration.ts';
import { ResponseFieldReader, isRecord } from '../vault/responses/field-reader.ts';

/** What the store's metadata says of a secret; its value is never read for this. */
export interface SecretMetadata {
  /** As `bao kv get` takes it. */
  readonly path: string;
  /** `owner` and `rotate-every` of its `custom_metadata`, as somebody wrote them. */
  readonly owner: string | undefined;
  readonly rotateEvery: string | undefined;
  readonly version: number;
  /** Milliseconds since 1970: when this version was written. */
  readonly written: number;
}

/**
 * What a KV store of version 2 answers for `metadata/PATH`. Undefined where there is no current value: it was deleted, or
 * there are only metadata. @throws QuorateError `server-response`.
 */
export function parseSecretMetadata(path: string, data: unknown, now: number): SecretMetadata | undefined {
  const it = new ResponseFieldReader(data);
  const version = it.count('current_version');
  it.settle('the server', `the metadata of ${path}`);
  if (version === 0) return undefined;
  const { versions, custom_metadata: custom } = data as Readonly<Record<string, unknown>>;
  const current = new ResponseFieldReader(isRecord(versions) ? versions[version] : undefined);
  const written = Date.parse(current.text('created_time'));
  const deleted = current.textIfAny('deletion_time');
  const isDestroyed = current.flagIfAny('destroyed');
  current.settle('the server', `the metadata of ${path}`);
  // One that is deleted at a time to come is still there.
  if (isDestroyed || (deleted !== undefined && !(Date.parse(deleted) > now))) return undefined;
  const noteOf = (name: string): string | undefined => {
    const note = isRecord(custom) ? custom[name] : undefined;
    return typeof note === 'string' && note.trim() !== '' ? note.trim() : undefined;
  };
  return { path, owner: noteOf('owner'), rotateEvery: noteOf('rotate-every'), version, written };
}

/** `unclear`: nobody can tell when it is due, as what is written there is no time. */
export type SecretRotationStatus = 'due' | 'soon' | 'good' | 'unscheduled' | 'unclear';

export interface RotationSchedule {
  /** Milliseconds since 1970. */
  readonly now: number;
  /** Seconds: for secrets that do not say how often they are to be rotated. */
  readonly every: number | undefined;
  /** Seconds in which what becomes due is `soon`. */
  readonly within: number;
}

/** `due` in milliseconds since 1970, where that is known. */
export function evaluateRotationDue(
  { rotateEvery, written }: SecretMetadata,
  { now, every, within }: RotationSchedule,
): { readonly state: SecretRotationStatus; readonly due: number | undefined } {
  const interval = rotateEvery === undefined ? every : parseDuration(rotateEvery);
  if (interval === undefined) return { state: rotateEvery === undefined ? 'unscheduled' : 'unclear', due: undefined };
  const due = written + interval * 1000;
  // A time that cannot be read is none that is good.
  if (Number.isNaN(due)) return { state: 'unclear', due: undefined };
  return { state: due <= now ? 'due' : due <= now + within * 1000 ? 'soon' : 'good', due };
}
