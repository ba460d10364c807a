import { isDeepStrictEqual } from 'node:util';
import { atOnce } from '../../core/at-once.ts';
import { QuorateError } from '../../core/errors.ts';
import { isRecord } from '../../vault/fields.ts';
import { findStore, type KvStore } from '../../vault/kv-store.ts';
import type { CallOptions, Reply } from '../../vault/peer.ts';
import { refusal } from '../../vault/refusal.ts';
import { payloadOf } from '../../vault/responses.ts';
import { serverCli } from '../../vault/server-cli.ts';
import type { Asker } from '../../vault/versioned.ts';
import { NO_EXPIRY, NOTHING_TO_REVOKE, type Provider } from '../credential.ts';
import type { ProviderContext } from '../provider-context.ts';
import type { Selector, Template } from '../selector.ts';
import { capabilityHint } from './engine-refusal.ts';
import { createDelivery, readFields, type SecretFields, type Selection, selectFields } from './fields.ts';

export interface KvSpec {
  readonly selectors: readonly Selector[];
  /** From env files and the environment, by variable. Selectors win over them. */
  readonly templates: ReadonlyMap<string, Template>;
  readonly isWatched: boolean;
}

const MAX_CONCURRENT_READS = 8;

/** Provides values of KV secrets. They have no lease, so there is nothing to revoke. */
export function kvProvider({ selectors, templates, isWatched }: KvSpec, context: ProviderContext): Provider {
  const reader = new KvReader(context.login.session);
  const deliver = createDelivery(context.folder);
  const identify = ({ path, version = 0 }: Selector): string => `${version}:${path}`;
  const references = [...templates.values()].flat().filter((part) => typeof part !== 'string');
  // Each secret is read once, so that its fields are of one version.
  const secrets = [...new Map([...references, ...selectors].map((one) => [identify(one), one])).values()];

  const readAll = async (options: CallOptions): Promise<Selection> => {
    const read = async (one: Selector): Promise<[string, SecretFields]> => [
      identify(one),
      await reader.read(one, options),
    ];
    const found = new Map(await atOnce(secrets, MAX_CONCURRENT_READS, read));
    return selectFields(selectors, templates, (one) => found.get(identify(one)) ?? new Map());
  };

  return async ({ signal, timeout }) => {
    const selection = await readAll(timeout === undefined ? { signal } : { signal, timeout });
    return {
      kind: 'kv',
      name: [...new Set(secrets.map(({ path }) => path))].join(', '),
      ...(await deliver(selection)),
      lifetime: NO_EXPIRY,
      ...(isWatched && {
        check: async (stop) => (isDeepStrictEqual(await readAll({ signal: stop }), selection) ? 'current' : 'changed'),
      }),
      revoke: () => Promise.resolve(NOTHING_TO_REVOKE),
    };
  };
}

/** Reads secrets of KV versions 1 and 2, by the paths that `vault kv get` takes. */
class KvReader {
  readonly #session: Asker;
  readonly #stores = new Map<string, KvStore>();
  /** Paths that turned out to include the API's `data/` segment. */
  readonly #apiPaths = new Set<string>();

  constructor(session: Asker) {
    this.#session = session;
  }

  /** @throws QuorateError `denied`, `server-error`, `sealed`; `usage` for a version of a KV version 1 secret. */
  async read({ path, version }: Selector, options: CallOptions): Promise<SecretFields> {
    const { mount, isVersioned } = await this.#findStore(path, options);
    if (!isVersioned && version !== undefined) {
      throw new QuorateError('usage', `cannot select a version of ${path}: ${mount} is a KV version 1 engine`);
    }
    const query = version === undefined ? {} : { query: { version: String(version) } };
    const get = (apiPath: string): Promise<Reply> =>
      this.#session.request('GET', apiPath, undefined, { ...options, ...query });
    const rest = path.slice(mount.length + 1);
    let apiPath = !isVersioned || this.#apiPaths.has(path) ? path : `${mount}/data/${rest}`;
    let reply = await get(apiPath);
    // vault-action, envconsul and consul-template take the API's path.
    if (apiPath !== path && rest.startsWith('data/') && [403, 404].includes(reply.status)) {
      [apiPath, reply] = [path, await get(path)];
      if (reply.status === 200) this.#apiPaths.add(path);
    }

    const data = isVersioned ? payloadOf(reply)['data'] : payloadOf(reply);
    if (reply.status === 200 && isRecord(data)) return readFields(data);
    if (reply.status === 200 || reply.status === 404) {
      const [subject, flag] =
        version === undefined ? ['secret', ''] : [`version ${version} of a secret`, `-version=${version} `];
      throw new QuorateError('server-error', `there is no ${subject} at ${path}`, {
        hint: `Check whether it was deleted: ${serverCli()} kv get ${flag}${path}`,
      });
    }
    const hint = reply.status === 403 ? capabilityHint(apiPath, 'read') : undefined;
    throw refusal('the server', `reading ${path}`, reply, hint);
  }

  async #findStore(path: string, options: CallOptions): Promise<KvStore> {
    // Mounts do not nest, so a known prefix is the only match.
    for (const store of this.#stores.values()) if (path.startsWith(`${store.mount}/`)) return store;
    const store = await findStore(this.#session, path, options);
    this.#stores.set(store.mount, store);
    return store;
  }
}
