import { isDeepStrictEqual } from 'node:util';
import { mapConcurrent } from '../../core/map-concurrent.ts';
import { QuorateError } from '../../core/errors.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import { findKvMount, type KvMount } from '../../vault/kv/mounts.ts';
import type { VaultRequestOptions, VaultResponse } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import type { VaultRequester } from '../../vault/kv/check-and-set.ts';
import { NO_EXPIRY, NOTHING_TO_REVOKE, type CredentialProvider } from '../credential.ts';
import type { CredentialProviderContext } from '../credential-provider-context.ts';
import type { SecretFieldSelector, EnvValueWithSecretReferences } from '../parse-secret-references.ts';
import { missingCapabilityHint } from './secrets-engine-errors.ts';
import {
  createSecretFieldExporter,
  toSecretFields,
  type SecretFields,
  type SelectedSecretFields,
  selectSecretFields,
} from './secret-fields.ts';

export interface KvSecretProviderSpec {
  readonly selectors: readonly SecretFieldSelector[];
  /** References from env files and the environment, by variable name. Selectors override them. */
  readonly templates: ReadonlyMap<string, EnvValueWithSecretReferences>;
  readonly isWatched: boolean;
}

const MAX_CONCURRENT_READS = 8;

/** Provides values of KV secrets. They have no lease, so there is nothing to revoke. */
export function createKvSecretProvider(
  { selectors, templates, isWatched }: KvSecretProviderSpec,
  context: CredentialProviderContext,
): CredentialProvider {
  const reader = new KvReader(context.login.session);
  const exportFields = createSecretFieldExporter(context.folder);
  const cacheKey = ({ path, version = 0 }: SecretFieldSelector): string => `${version}:${path}`;
  const references = [...templates.values()].flat().filter((part) => typeof part !== 'string');
  // Each secret is read once, so that all its fields come from the same version.
  const secrets = [
    ...new Map([...references, ...selectors].map((selector) => [cacheKey(selector), selector])).values(),
  ];

  const readAll = async (options: VaultRequestOptions): Promise<SelectedSecretFields> => {
    const read = async (selector: SecretFieldSelector): Promise<[string, SecretFields]> => [
      cacheKey(selector),
      await reader.read(selector, options),
    ];
    const fieldsByKey = new Map(await mapConcurrent(secrets, MAX_CONCURRENT_READS, read));
    return selectSecretFields(selectors, templates, (selector) => fieldsByKey.get(cacheKey(selector)) ?? new Map());
  };

  return async ({ signal, timeout }) => {
    const selection = await readAll(timeout === undefined ? { signal } : { signal, timeout });
    return {
      kind: 'kv',
      name: [...new Set(secrets.map(({ path }) => path))].join(', '),
      ...(await exportFields(selection)),
      lifetime: NO_EXPIRY,
      ...(isWatched && {
        check: async (checkSignal) =>
          isDeepStrictEqual(await readAll({ signal: checkSignal }), selection) ? 'current' : 'changed',
      }),
      revoke: () => Promise.resolve(NOTHING_TO_REVOKE),
    };
  };
}

/** Reads KV version 1 and 2 secrets, addressed as in `vault kv get`. */
class KvReader {
  readonly #session: VaultRequester;
  readonly #mounts = new Map<string, KvMount>();
  /** Paths that turned out to include the API's `data/` segment. */
  readonly #apiPaths = new Set<string>();

  constructor(session: VaultRequester) {
    this.#session = session;
  }

  /** @throws QuorateError `denied`, `server-error`, `sealed`; `usage` for a version of a KV version 1 secret. */
  async read({ path, version }: SecretFieldSelector, options: VaultRequestOptions): Promise<SecretFields> {
    const { mount, isVersioned } = await this.#findMount(path, options);
    if (!isVersioned && version !== undefined) {
      throw new QuorateError('usage', `cannot select a version of ${path}: ${mount} is a KV version 1 engine`);
    }
    const query = version === undefined ? {} : { query: { version: String(version) } };
    const get = (apiPath: string): Promise<VaultResponse> =>
      this.#session.request('GET', apiPath, undefined, { ...options, ...query });
    const rest = path.slice(mount.length + 1);
    let apiPath = !isVersioned || this.#apiPaths.has(path) ? path : `${mount}/data/${rest}`;
    let response = await get(apiPath);
    // vault-action, envconsul and consul-template take the API's path.
    if (apiPath !== path && rest.startsWith('data/') && [403, 404].includes(response.status)) {
      [apiPath, response] = [path, await get(path)];
      if (response.status === 200) this.#apiPaths.add(path);
    }

    const data = isVersioned ? getResponseData(response)['data'] : getResponseData(response);
    if (response.status === 200 && isRecord(data)) return toSecretFields(data);
    if (response.status === 200 || response.status === 404) {
      const [subject, flag] =
        version === undefined ? ['secret', ''] : [`version ${version} of a secret`, `-version=${version} `];
      throw new QuorateError('server-error', `there is no ${subject} at ${path}`, {
        hint: `Check whether the secret was deleted: ${getVaultCliName()} kv get ${flag}${path}`,
      });
    }
    const hint = response.status === 403 ? missingCapabilityHint(apiPath, 'read') : undefined;
    throw toResponseError('the server', `reading ${path}`, response, hint);
  }

  async #findMount(path: string, options: VaultRequestOptions): Promise<KvMount> {
    // Mounts do not nest, so a known prefix is the only match.
    for (const kvMount of this.#mounts.values()) if (path.startsWith(`${kvMount.mount}/`)) return kvMount;
    const store = await findKvMount(this.#session, path, options);
    this.#mounts.set(store.mount, store);
    return store;
  }
}
