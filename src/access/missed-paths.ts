import { isQuorateError } from '../core/errors.ts';
import { type KvStore, listStores } from '../vault/kv-store.ts';
import type { Asker } from '../vault/versioned.ts';
import type { AccessRole, AccessSetup } from './schema.ts';

/** What the API of a KV store of version 2 has below its mount. */
const PARTS = ['data', 'metadata', 'detailed-metadata', 'delete', 'undelete', 'destroy', 'subkeys', 'config'];

interface MissedPath {
  readonly path: string;
  /** Where the values are. */
  readonly values: string;
}

/**
 * What roles are allowed in vain, by the stores that the login may see and those that the file makes. `text` says what is
 * wrong, after `allowed`.
 * @throws QuorateError `server-error`, `sealed`.
 */
export async function findMissedPaths(
  asker: Asker,
  setup: AccessSetup,
  roles: readonly AccessRole[],
  signal: AbortSignal,
): Promise<readonly (MissedPath & { readonly role: string; readonly text: string })[]> {
  const stores = await listStores(asker, { signal }).catch((error: unknown) => {
    if (!isQuorateError(error, 'denied')) throw error;
    return [];
  });
  const made = setup['check-and-set'].stores.map((mount) => ({ mount, isVersioned: true }));
  return roles.flatMap(({ name, allow }) =>
    missedPaths(Object.keys(allow), [...stores, ...made]).map((missed) => ({
      ...missed,
      role: name,
      text: `${missed.path}, which is not a KV version 2 API path: the secrets are at ${missed.values}`,
    })),
  );
}

/**
 * Of the paths in `allow`, those that are nothing in their KV store, because it is of version 2: policies take the paths of
 * the API, and not those of `bao kv get`. One that is allowed in both forms is meant for either version.
 */
export function missedPaths(paths: readonly string[], stores: readonly KvStore[]): readonly MissedPath[] {
  return paths.flatMap((path) => {
    const store = stores.find(({ mount, isVersioned }) => isVersioned && path.startsWith(`${mount}/`));
    if (store === undefined) return [];
    const rest = path.slice(store.mount.length + 1);
    const [part = ''] = rest.split('/');
    const isThere = part.endsWith('*')
      ? PARTS.some((one) => one.startsWith(part.slice(0, -1)))
      : part === '' || part === '+' || PARTS.includes(part);
    const values = `${store.mount}/data/${rest}`;
    return isThere || paths.includes(values) ? [] : [{ path, values }];
  });
}
