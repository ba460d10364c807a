import { atOnce } from '../core/at-once.ts';
import { isQuorateError } from '../core/errors.ts';
import { apiCall } from '../vault/api/commands.ts';
import { isRecord } from '../vault/fields.ts';
import { findStore, type KvStore, listStores } from '../vault/kv-store.ts';
import { isUnknownToken, refusal } from '../vault/refusal.ts';
import { dataOf } from '../vault/responses.ts';
import type { Asker } from '../vault/versioned.ts';
import { type KeptSecret, readMetadata } from './age.ts';

/** Requests under way at once, and so connections: the server has others to serve. */
const LIMIT = 8;
/** Stores of quorate itself, with nothing that anybody rotates: the ceremony lock, and what belongs to idempotency keys. */
const OWN: ReadonlySet<string> = new Set(['quorate', 'quorate-db']);

export interface Survey {
  /** Those that have a value, by path. */
  readonly secrets: readonly KeptSecret[];
  /** Of which nothing is known. A path with a slash at its end is a folder with all that is in it. */
  readonly unread: readonly Unread[];
}

interface Unread {
  readonly path: string;
  readonly why: string;
}

interface SurveyOptions {
  readonly signal: AbortSignal;
  /** Milliseconds since 1970, by the server's clock. */
  readonly now: number;
  /** Told how many secrets were looked at so far. */
  readonly progress: (count: number) => void;
}

/** A secret, or with a slash at its end a folder; the store itself where `rest` is empty. */
interface Place {
  readonly mount: string;
  readonly rest: string;
  /** Whether somebody named it, and expects it to be there. */
  readonly isNamed: boolean;
}

/**
 * Looks at the metadata of secrets in KV stores of version 2, and at no value. A path that ends with a slash is a folder
 * with all that is in it, as is a store; any other is one secret. Without paths it is all stores that this login sees, but for quorate's own.
 * @throws QuorateError `denied` when the login has ended, `server-error`, `sealed`, and as a session does.
 */
export async function survey(asker: Asker, paths: readonly string[], options: SurveyOptions): Promise<Survey> {
  const { signal, now, progress } = options;
  const unread: Unread[] = [];
  const places: Place[] = [];
  const begin = ({ mount, isVersioned }: KvStore, path: string): void => {
    if (isVersioned) places.push({ mount, rest: path.slice(mount.length + 1), isNamed: true });
    else unread.push({ path, why: 'a store of version 1 has no metadata' });
  };
  const stores = paths.length === 0 ? await listStores(asker, { signal }) : [];
  for (const store of stores) if (!OWN.has(store.mount)) begin(store, `${store.mount}/`);
  for (const path of paths) {
    try {
      begin(await findStore(asker, path, { signal }), path);
    } catch (error) {
      if (!isQuorateError(error, 'denied') || (await hasEnded(asker, signal))) throw error;
      unread.push({ path, why: 'denied, or there is no such store' });
    }
  }

  const miss = ({ mount, rest }: Place, why: string): void => {
    unread.push({ path: `${mount}/${rest}`, why });
  };
  /** `.data`; undefined where there is none, or it could not be read. */
  const ask = async (place: Place, query: Readonly<Record<string, string>>): Promise<unknown> => {
    const asked = `${place.mount}/metadata/${place.rest}`;
    const reply = await asker.request('GET', asked, undefined, { signal, query }).catch((error: unknown) => {
      if (isQuorateError(error, 'usage')) return 'its name cannot be used in a request';
      if (isQuorateError(error, 'edge-refused')) return "the edge's clients frontend refuses its path";
      throw error;
    });
    if (typeof reply === 'string') {
      miss(place, reply);
    } else if (reply.status === 200) {
      return dataOf(reply.body);
    } else if (reply.status === 404) {
      // What was listed may be gone by now, and a store may be empty.
      if (place.isNamed && place.rest !== '') miss(place, 'not there');
    } else if (reply.status === 403 && !isUnknownToken(reply)) {
      miss(place, 'denied');
    } else {
      throw refusal('the server', `GET ${asked}`, reply);
    }
    return undefined;
  };
  const isFolder = ({ rest }: Place): boolean => rest === '' || rest.endsWith('/');

  const entries = new Map<string, Place>();
  for (let level = places; level.length > 0;) {
    for (const place of level) if (!isFolder(place)) entries.set(`${place.mount}/${place.rest}`, place);
    const below = await atOnce(level.filter(isFolder), LIMIT, async (folder) => {
      const answer = await ask(folder, { list: 'true' });
      const names = isRecord(answer) && Array.isArray(answer['keys']) ? answer['keys'].map(String) : [];
      return names.map((name) => ({ mount: folder.mount, rest: `${folder.rest}${name}`, isNamed: false }));
    });
    level = below.flat();
  }
  let count = 0;
  const read = await atOnce([...entries], LIMIT, async ([path, place]) => {
    const data = await ask(place, {});
    progress((count += 1));
    return data === undefined ? undefined : readMetadata(path, data, now);
  });
  const secrets = read.filter((one) => one !== undefined).sort((a, b) => (a.path < b.path ? -1 : 1));
  return { secrets, unread };
}

/** Servers deny everything to a token that they do not know. */
async function hasEnded(asker: Asker, signal: AbortSignal): Promise<boolean> {
  return isUnknownToken(await asker.request(...apiCall('tokenLookupSelf'), undefined, { signal }));
}
