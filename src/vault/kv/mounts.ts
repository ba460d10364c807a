import { QuorateError } from '../../core/errors.ts';
import { apiCall } from '../api/commands.ts';
import { isRecord } from '../responses/field-reader.ts';
import type { VaultRequestOptions } from '../cluster/peer.ts';
import { toResponseError } from '../responses/errors.ts';
import { unwrapResponseData } from '../responses/parse.ts';
import { getVaultCliName } from '../cluster/detect-vault-or-bao-cli.ts';
import type { VaultRequester } from './check-and-set.ts';

/** A KV store: the mount of a secrets engine. */
export interface KvMount {
  /** Its path, without a slash at the end. */
  readonly mount: string;
  /** Whether it is of version 2, which keeps versions and metadata. */
  readonly isVersioned: boolean;
}

/** Servers answer alike for a mount that is not there, and one that somebody may not see (OpenBao 2.7.2, Vault 1.14.0). */
const PREFLIGHT = /preflight capability check/;

/**
 * The store that has this path, as `bao kv get` takes it. A slash at its end changes nothing.
 * @throws QuorateError `denied` (also where nothing is), `server-error`, `sealed`.
 */
export async function findKvMount(asker: VaultRequester, path: string, options: VaultRequestOptions): Promise<KvMount> {
  const [method, asked] = apiCall('readMountOfPath', { path });
  const reply = await asker.request(method, asked, undefined, options);
  const data = unwrapResponseData(reply.body);
  if (reply.errors.some((line) => PREFLIGHT.test(line))) {
    throw new QuorateError(
      'denied',
      `the token's policies do not allow reading ${path}, or no KV secrets engine is mounted there`,
      {
        hint: `Start the path with the mount, as for ${getVaultCliName()} kv get. To list the mounts, run ${getVaultCliName()} secrets list.`,
      },
    );
  }
  if (reply.status !== 200 || !isRecord(data) || typeof data['path'] !== 'string') {
    throw toResponseError('the server', `GET ${asked}`, reply);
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

/** All that this login may see something of. @throws QuorateError `denied`, `server-error`, `sealed`. */
export async function listKvMounts(asker: VaultRequester, options: VaultRequestOptions): Promise<readonly KvMount[]> {
  const [method, asked] = apiCall('readVisibleMounts');
  const reply = await asker.request(method, asked, undefined, options);
  const data = unwrapResponseData(reply.body);
  const mounts = isRecord(data) ? data['secret'] : undefined;
  if (reply.status !== 200 || !isRecord(mounts)) throw toResponseError('the server', `GET ${asked}`, reply);
  return Object.entries(mounts).flatMap(([path, mount]) => parseKvMount(path, mount) ?? []);
}

/** Undefined for another engine. */
function parseKvMount(path: string, mount: unknown): KvMount | undefined {
  if (!isRecord(mount) || (mount['type'] !== 'kv' && mount['type'] !== 'generic')) return undefined;
  const { options } = mount;
  return { mount: path.replace(/\/$/, ''), isVersioned: isRecord(options) && options['version'] === '2' };
}
