import { isQuorateError } from '../core/errors.ts';
import { type KvMount, listKvMounts } from '../vault/kv/mounts.ts';
import type { VaultRequester } from '../vault/kv/check-and-set.ts';
import type { AuthRoleDefinition, AccessSetupFile } from './setup-file-schema.ts';

/** The first path segments of the KV version 2 API below its mount. */
const KV2_PATH_SEGMENTS = [
  'data',
  'metadata',
  'detailed-metadata',
  'delete',
  'undelete',
  'destroy',
  'subkeys',
  'config',
];

interface InvalidKvPath {
  readonly path: string;
  /** The API path of the secrets. */
  readonly values: string;
}

/**
 * Finds `allow` paths that grant nothing, in the KV stores that the token can see or the file creates. `text` describes
 * the problem and follows "grants access to" in messages.
 * @throws QuorateError `server-error`, `sealed`.
 */
export async function findInvalidKvPolicyPaths(
  requester: VaultRequester,
  setup: AccessSetupFile,
  roles: readonly AuthRoleDefinition[],
  signal: AbortSignal,
): Promise<readonly (InvalidKvPath & { readonly role: string; readonly text: string })[]> {
  const stores = await listKvMounts(requester, { signal }).catch((error: unknown) => {
    if (!isQuorateError(error, 'denied')) throw error;
    return [];
  });
  const plannedStores = setup['check-and-set'].stores.map((mount) => ({ mount, isVersioned: true }));
  return roles.flatMap(({ name, allow }) =>
    filterInvalidKvPaths(Object.keys(allow), [...stores, ...plannedStores]).map((invalid) => ({
      ...invalid,
      role: name,
      text: `${invalid.path}, which is not a KV version 2 API path: the secrets are at ${invalid.values}`,
    })),
  );
}

/**
 * Returns the paths that match nothing because their KV store is version 2: policies take API paths, not those of `bao
 * kv get`. A path allowed in both forms is meant for either version and is not reported.
 */
export function filterInvalidKvPaths(paths: readonly string[], stores: readonly KvMount[]): readonly InvalidKvPath[] {
  return paths.flatMap((path) => {
    const store = stores.find(({ mount, isVersioned }) => isVersioned && path.startsWith(`${mount}/`));
    if (store === undefined) return [];
    const rest = path.slice(store.mount.length + 1);
    const [part = ''] = rest.split('/');
    const isApiPath = part.endsWith('*')
      ? KV2_PATH_SEGMENTS.some((one) => one.startsWith(part.slice(0, -1)))
      : part === '' || part === '+' || KV2_PATH_SEGMENTS.includes(part);
    const values = `${store.mount}/data/${rest}`;
    return isApiPath || paths.includes(values) ? [] : [{ path, values }];
  });
}
