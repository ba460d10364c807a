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
  location: KvV2Location,
  signal?: AbortSignal,
): Promise<KvV2Entry> {
  const path = dataPath(location);
  const response = await session.request('GET', path, undefined, { signal });
  const data = field(response.body, 'data');
  const version = field(field(data, 'metadata'), 'version');
  if (response.status === 404) {
    // A 404 has the version for a deleted entry, no error text for a missing entry, and `no handler for route` for a
    // missing mount (both servers).
    if (typeof version === 'number') return { version, data: undefined };
    if (response.errors.length === 0) return { version: 0, data: undefined };
    throw missingKvMountError(location);
  }
  if (response.status !== 200) throw toKvResponseError('GET', location, response);
  // A KV version 1 store has no versions and no check-and-set.
  if (typeof version !== 'number') throw missingKvMountError(location);
  return { version, data: field(data, 'data') ?? undefined };
}

/**
 * Updates an entry to the result of `change`. After each write, including a conflict or a lost response, the entry is
 * read and `change` is called again. It must recognise its own change and return undefined, which ends the loop.
 * @throws QuorateError `outcome-unknown` if the write cannot be confirmed; any error from `change`; as `readKvV2Entry`.
 */
export async function updateKvV2Entry(
  session: VaultRequester,
  location: KvV2Location,
  change: (data: unknown, version: number) => object | undefined | Promise<object | undefined>,
  signal?: AbortSignal,
): Promise<void> {
  for (let attempt = 0; attempt < MAX_CAS_ATTEMPTS; attempt += 1) {
    const { version, data } = await readKvV2Entry(session, location, signal);
    const changed = await change(data, version);
    if (changed === undefined) return;
    await writeOnce(session, location, version, changed, signal);
    // Whatever its response, a write counts only once it has been read back.
    if (attempt > 0) await new Promise((resolve) => setTimeout(resolve, Math.random() * 20 * attempt));
  }
  throw new QuorateError('outcome-unknown', `could not confirm the write to ${dataPath(location)} by reading it back`, {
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
  location: KvV2Location,
  version: number,
  data: object,
  signal?: AbortSignal,
): Promise<boolean> {
  if (await writeOnce(session, location, version, data, signal)) return true;
  return isDeepStrictEqual((await readKvV2Entry(session, location, signal)).data, data);
}

/** Writes once and returns whether the server confirmed it. If not, only reading back shows the outcome. */
async function writeOnce(
  session: VaultRequester,
  location: KvV2Location,
  version: number,
  data: object,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const path = dataPath(location);
  let response: VaultResponse;
  try {
    const body = { data, options: { cas: version } };
    response = await session.request('POST', path, body, { signal });
  } catch (error) {
    if (isNoResponseError(error)) return false;
    throw error;
  }
  if (response.status === 200) return true;
  // A 500 can mean that the audit device failed after the write (OpenBao 2.7.2): read back as well.
  const isConflict = response.errors.some((line) => line.includes('check-and-set'));
  if (!isConflict && response.status !== 500) throw toKvResponseError('POST', location, response);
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

function toKvResponseError(method: 'GET' | 'POST', location: KvV2Location, response: VaultResponse): QuorateError {
  const path = dataPath(location);
  const hint = location.hint ?? `The token's policy needs create, read and update on ${path}.`;
  return toResponseError('the server', `${method} ${path}`, response, response.status === 403 ? hint : undefined);
}

function field(body: unknown, name: string): unknown {
  return typeof body === 'object' && body !== null ? (body as Readonly<Record<string, unknown>>)[name] : undefined;
}
