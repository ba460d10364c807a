import { QuorateError } from '../../core/errors.ts';
import { apiCall } from '../api/node-vault-commands.ts';
import { isRecord } from '../responses/field-reader.ts';
import type { VaultRequestOptions } from '../cluster/peer.ts';
import { toResponseError } from '../responses/errors.ts';
import { unwrapResponseData } from '../responses/parse.ts';
import { getVaultCliName } from '../cluster/detect-vault-or-bao-cli.ts';
import type { VaultRequester } from './check-and-set.ts';

/** The mount of a KV secrets engine. */
export interface KvMount {
  /** The mount path, without a trailing slash. */
  readonly mount: string;
  /** Whether this is KV version 2, which keeps versions and metadata. */
  readonly isVersioned: boolean;
}

/**
 * Servers give this response both for a missing mount and for one that the token may not see (OpenBao 2.7.2, Vault
 * 1.14.0).
 */
const PREFLIGHT = /preflight capability check/;

/**
 * Finds the KV store that contains `path`, given as for `bao kv get`. A trailing slash is ignored.
 * @throws QuorateError `denied` (also if nothing is mounted there), `server-error`, `sealed`.
 */
export async function findKvMount(
  session: VaultRequester,
  path: string,
  options: VaultRequestOptions,
): Promise<KvMount> {
  const [method, apiPath] = apiCall('readMountOfPath', { path });
  const response = await session.request(method, apiPath, undefined, options);
  const data = unwrapResponseData(response.body);
  if (response.errors.some((line) => PREFLIGHT.test(line))) {
    throw new QuorateError(
      'denied',
      `the token's policies do not allow reading ${path}, or no KV secrets engine is mounted there`,
      {
        hint: `Start the path with the mount, as for ${getVaultCliName()} kv get. To list the mounts, run ${getVaultCliName()} secrets list.`,
      },
    );
  }
  if (response.status !== 200 || !isRecord(data) || typeof data['path'] !== 'string') {
    throw toResponseError('the server', `GET ${apiPath}`, response);
  }
  const store = parseKvMount(data['path'], data);
  if (store !== undefined) return store;
  throw new QuorateError(
    'server-error',
    `the secrets engine at ${data['path'].replace(/\/$/, '')} is not a KV engine`,
    {
      hint: 'Certificates, SSH and database credentials have separate options: see quorate help exec.',
    },
  );
}

/**
 * Lists the KV stores that are visible to the token.
 * @throws QuorateError `denied`, `server-error`, `sealed`.
 */
export async function listKvMounts(session: VaultRequester, options: VaultRequestOptions): Promise<readonly KvMount[]> {
  const [method, apiPath] = apiCall('readVisibleMounts');
  const response = await session.request(method, apiPath, undefined, options);
  const data = unwrapResponseData(response.body);
  const mounts = isRecord(data) ? data['secret'] : undefined;
  if (response.status !== 200 || !isRecord(mounts)) throw toResponseError('the server', `GET ${apiPath}`, response);
  return Object.entries(mounts).flatMap(([path, mount]) => parseKvMount(path, mount) ?? []);
}

/** Returns undefined if the mount is not a KV engine. */
function parseKvMount(path: string, mount: unknown): KvMount | undefined {
  if (!isRecord(mount) || (mount['type'] !== 'kv' && mount['type'] !== 'generic')) return undefined;
  const { options } = mount;
  return { mount: path.replace(/\/$/, ''), isVersioned: isRecord(options) && options['version'] === '2' };
}
