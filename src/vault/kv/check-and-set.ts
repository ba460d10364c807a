import { isDeepStrictEqual } from 'node:util';
import { isNoResponseError, QuorateError } from '../../core/errors.ts';
import { toResponseError } from '../responses/errors.ts';
import type { VaultResponse, PeerSession } from '../cluster/peer.ts';

/** A KV version 2 entry with several writers. All writes use check-and-set, so that none overwrites another unseen. */
export interface KvV2Location {
  readonly mount: string;
  readonly path: string;
  /** Hint for a missing KV store or denied access. By default it names the required mount or policy rule. */
  readonly hint?: string;
}

/** A session on one server or on a cluster. */
export type VaultRequester = Pick<PeerSession, 'request'>;

/**
 * `version` survives deletion and is 0 if the entry never existed. `data` is undefined if the entry is missing or
 * deleted.
 */
export interface KvV2Entry {
  readonly version: number;
  readonly data: unknown;
}

/** Allows for conflicts with concurrent writers. This many in a row indicates a persistent problem. */
const MAX_CAS_ATTEMPTS = 24;

/**
 * Reads the current version of an entry.
 * @throws QuorateError `server-unsupported` (no KV version 2 store at the mount), `denied`, `sealed`, `server-error`,
 * and as a session does.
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
    // A 404 has the version for a deleted entry, no error text for a missing entry, and `no handler for route` for a
    // missing mount (both servers).
    if (typeof version === 'number') return { version, data: undefined };
    if (reply.errors.length === 0) return { version: 0, data: undefined };
    throw missingKvMountError(place);
  }
  if (reply.status !== 200) throw toKvResponseError('GET', place, reply);
  // A KV version 1 store has no versions and no check-and-set.
  if (typeof version !== 'number') throw missingKvMountError(place);
  return { version, data: field(data, 'data') ?? undefined };
}

/**
 * Updates an entry to the result of `change`. After each write, including a conflict or a lost response, the entry is
 * read and `change` is called again. It must recognise its own change and return undefined, which ends the loop.
 * @throws QuorateError `outcome-unknown` if the write cannot be confirmed; any error from `change`; as `readKvV2Entry`.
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
    // Whatever its response, a write counts only once it has been read back.
    if (tries > 0) await new Promise((resolve) => setTimeout(resolve, Math.random() * 20 * tries));
  }
  throw new QuorateError('outcome-unknown', `could not confirm the write to ${dataPath(place)} by reading it back`, {
    hint: 'Repeated check-and-set conflicts, or the server is not responding. Try again: a completed write is not repeated.',
  });
}

/**
 * Replaces version `version` if it is still the latest. A lost response is resolved by reading back, so `data` must
 * contain something unique to this writer.
 * @returns whether the write succeeded; false if another writer was first.
 * @throws as `readKvV2Entry`.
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

/** Writes once and returns whether the server confirmed it. If not, only reading back shows the outcome. */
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
  if (!raced && reply.status !== 500) throw toKvResponseError('POST', place, reply);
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

function toKvResponseError(asked: 'GET' | 'POST', place: KvV2Location, reply: VaultResponse): QuorateError {
  const path = dataPath(place);
  const hint = place.hint ?? `The token's policy needs create, read and update on ${path}.`;
  return toResponseError('the server', `${asked} ${path}`, reply, reply.status === 403 ? hint : undefined);
}

function field(body: unknown, name: string): unknown {
  return typeof body === 'object' && body !== null ? (body as Readonly<Record<string, unknown>>)[name] : undefined;
}
