import { createClientCertificateManager } from '../../access/client-certificates.ts';
import { type ApiKey, filterExpiringApiKeys, listSecretIds } from '../../access/secret-ids.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import type { ConnectedCluster } from '../../cli/connect-cluster.ts';
import { listPath, readPath } from '../../vault/api/node-vault-commands.ts';
import type { ClusterSession } from '../../vault/cluster/peer.ts';
import type { WatchedApiKey } from '../expiring-api-keys.ts';

/** Matches the default of `quorate access key list`. */
const EXPIRY_WARNING_DAYS = 14;
const DAY_MS = 86_400_000;
/** Keys with a shorter lifetime are issued for one job or test, and are never rotated. */
const MIN_WATCHED_LIFETIME_MS = DAY_MS;

/** Returns a function that lists the API keys of all roles visible to the token, logging in again for each call. */
export function createApiKeyLister(
  context: CommandContext,
  cluster: ConnectedCluster,
): () => Promise<readonly WatchedApiKey[]> {
  return async () => {
    const login = context.heldLogin(cluster);
    try {
      const { session } = await context.atLeader(cluster.peers, (peer) => login.login(peer));
      try {
        return await listWatchedApiKeys(session, Date.now());
      } finally {
        session.close();
      }
    } finally {
      await login.end();
    }
  };
}

/** @throws QuorateError `denied`, `server-error`. */
export async function listWatchedApiKeys(session: ClusterSession, now: number): Promise<readonly WatchedApiKey[]> {
  // This lists the mounts in which the token has any capability, and any token may read it (OpenBao 2.7.2, Vault
  // 1.14.0).
  const { auth = {} } = ((await session.read(readPath('readVisibleMounts'))) ?? {}) as Mounts;
  const watchedKeys: WatchedApiKey[] = [];
  const add = (role: string, keys: readonly ApiKey[]): void => {
    const replaced = new Set(keys.map(({ replaces }) => replaces));
    for (const key of keys) {
      const { accessor, holder, expires } = key;
      if (expires === undefined || expires <= now || expires - key.created <= MIN_WATCHED_LIFETIME_MS) continue;
      watchedKeys.push({
        role,
        accessor,
        holder,
        expires,
        isDue: !replaced.has(accessor) && isExpiringSoon(key, expires, now),
      });
    }
  };
  for (const [name, mountInfo] of Object.entries(auth)) {
    const mount = name.replace(/\/$/, '');
    if (mountInfo?.type === 'approle') {
      const path = listPath('approleRoles', { mount_point: mount });
      for (const role of await session.list(path))
        add(`${path}/${role}`, await listSecretIds(session, { mount, role }));
    } else if (mountInfo?.type === 'cert') {
      const path = listPath('listCertRoles', { mount_point: mount });
      for (const role of await session.list(path)) {
        add(`${path}/${role}`, (await (await createClientCertificateManager(session, { mount, role }))?.list()) ?? []);
      }
    }
  }
  return watchedKeys;
}

interface Mounts {
  readonly auth?: Readonly<Record<string, { readonly type?: string } | undefined>>;
}

/** Reports whether a key expires soon. A short-lived key does not count in the first half of its lifetime. */
const isExpiringSoon = (key: ApiKey, expires: number, now: number): boolean =>
  filterExpiringApiKeys([key], Math.min(EXPIRY_WARNING_DAYS, (expires - key.created) / 2 / DAY_MS), now).length > 0;
