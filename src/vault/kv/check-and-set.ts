import { isDeepStrictEqual } from 'node:util';
import { isNoResponseError, QuorateError } from '../../core/errors.ts';
import { toResponseError } from '../responses/errors.ts';
import type { VaultResponse, PeerSession } from '../cluster/peer.ts';

/** An entry of a KV store, version 2, that several write: only ever with check-and-set, so that no write hides another. */
export interface KvV2Location {
  readonly mount: string;
  readonly path: string;
  /** What to do where the store is missing, or closed to this login; by default the mount or the rule that is needed. */
  readonly hint?: string;
}

/** Whoever asks: a login at one server, or at those of a cluster. */
export type VaultRequester = Pick<PeerSession, 'request'>;

/** `version` counts on when an entry was deleted; 0 where there never was one. `data` is undefined where there is none. */
export interface KvV2Entry {
  readonly version: number;
  readonly data: unknown;
}

/** Others may come between reading and writing; so many of them in a row are no accident. */
const MAX_CAS_ATTEMPTS = 24;

/**
 * The entry as it is now.
 * @throws QuorateError `server-unsupported` (no KV store of version 2 there), `denied`, `sealed`, `server-error`, and as a
 * session does.
 */
export async function readKvV2Entry(
  session: VaultRequester,
  place: KvV2Location,
  signal?: AbortSignal,
): Promise<KvV2Entry> {
  const path = dataPath(place);
  const reply = await session.request('GET', path, undefined, { signal });
  const data = field(reply.body, 'data');
  const version = field(field(data, 'metadata'), 'version');
  if (reply.status === 404) {
    // Without a word it is a store without the entry; one that was deleted says its version; a mount that is not
    // there is told in words: `no handler for route` (both servers).
    if (typeof version === 'number') return { version, data: undefined };
    if (reply.errors.length === 0) return { version: 0, data: undefined };
    throw missingKvMountError(place);
  }
  if (reply.status !== 200) throw refused('GET', place, reply);
  // A store of version 1 has no versions, and no check-and-set.
  if (typeof version !== 'number') throw missingKvMountError(place);
  return { version, data: field(data, 'data') ?? undefined };
}

/**
 * Brings the entry to what `change` makes of it, which is asked again when somebody else wrote meanwhile, and when a
 * reply was lost: it must find its own change there and return undefined, which ends this.
 * @throws QuorateError `outcome-unknown` when it could not be settled; whatever `change` throws; as `readKvV2Entry`.
 */
export async function updateKvV2Entry(
  session: VaultRequester,
  place: KvV2Location,
  change: (data: unknown, version: number) => object | undefined | Promise<object | undefined>,
  signal?: AbortSignal,
): Promise<void> {
  for (let tries = 0; tries < MAX_CAS_ATTEMPTS; tries += 1) {
    const { version, data } = await readKvV2Entry(session, place, signal);
    const changed = await change(data, version);
    if (changed === undefined) return;
    await writeOnce(session, place, version, changed, signal);
    // Whatever came of it, a write counts only when it was read back.
    if (tries > 0) await new Promise((resolve) => setTimeout(resolve, Math.random() * 20 * tries));
  }
  throw new QuorateError('outcome-unknown', `could not confirm the write to ${dataPath(place)} by reading it back`, {
    hint: 'Repeated check-and-set conflicts, or the server is not responding. Try again: a completed write is not repeated.',
  });
}

/**
 * Replaces version `version`, where that is still the last. A lost reply is settled by reading, so `data` must have
 * something in it that no other writer's has.
 * @returns whether it did: false when somebody else was faster. @throws as `readKvV2Entry`.
 */
export async function checkAndSetKvV2Entry(
  session: VaultRequester,
  place: KvV2Location,
  version: number,
  data: object,
  signal?: AbortSignal,
): Promise<boolean> {
  if (await writeOnce(session, place, version, data, signal)) return true;
  return isDeepStrictEqual((await readKvV2Entry(session, place, signal)).data, data);
}

/** Whether the server said that it is written; otherwise nobody knows before it is read. */
async function writeOnce(
  session: VaultRequester,
  place: KvV2Location,
  version: number,
  data: object,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const path = dataPath(place);
  let reply: VaultResponse;
  try {
    const body = { data, options: { cas: version } };
    reply = await session.request('POST', path, body, { signal });
  } catch (error) {
    if (isNoResponseError(error)) return false;
    throw error;
  }
  if (reply.status === 200) return true;
  // A 500 can mean that the audit device failed after the write (OpenBao 2.7.2): read back as well.
  const raced = reply.errors.some((line) => line.includes('check-and-set'));
  if (!raced && reply.status !== 500) throw refused('POST', place, reply);
  return false;
}

function dataPath({ mount, path }: KvV2Location): string {
  return `${mount}/data/${path}`;
}

function missingKvMountError({ mount, hint }: KvV2Location): QuorateError {
  return new QuorateError('server-unsupported', `no KV version 2 secrets engine is mounted at ${mount}/`, {
    hint: hint ?? `Enable the KV engine: POST sys/mounts/${mount} with {"type": "kv", "options": {"version": "2"}}.`,
  });
}

function refused(asked: 'GET' | 'POST', place: KvV2Location, reply: VaultResponse): QuorateError {
  const path = dataPath(place);
  const hint = place.hint ?? `The token's policy needs create, read and update on ${path}.`;
  return toResponseError('the server', `${asked} ${path}`, reply, reply.status === 403 ? hint : undefined);
}

function field(body: unknown, name: string): unknown {
  return typeof body === 'object' && body !== null ? (body as Readonly<Record<string, unknown>>)[name] : undefined;
}
