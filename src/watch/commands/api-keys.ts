import { openCertificates } from '../../access/certificate-keys.ts';
import { type AccessKey, expiringKeys, listKeys } from '../../access/keys.ts';
import type { Context } from '../../cli/context.ts';
import type { ConnectedCluster } from '../../cli/connect-cluster.ts';
import { listPath, readPath } from '../../vault/api/commands.ts';
import type { ClusterSession } from '../../vault/peer.ts';
import type { WatchedKey } from '../expiring-keys.ts';

/** As `quorate access key list` warns. */
const DAYS = 14;
const DAY = 86_400_000;
/** What lasts no longer is made for one job, or for a test, and nobody replaces it. */
const SHORT = DAY;

/** Asks the cluster for the API keys of all roles that this login may list, each time with a login of its own. */
export function keysOf(context: Context, cluster: ConnectedCluster): () => Promise<readonly WatchedKey[]> {
  return async () => {
    const login = context.heldLogin(cluster);
    try {
      const { session } = await context.atLeader(cluster.peers, (peer) => login.login(peer));
      try {
        return await lookAtKeys(session, Date.now());
      } finally {
        session.close();
      }
    } finally {
      await login.end();
    }
  };
}

/** @throws QuorateError `denied`, `server-error`. */
export async function lookAtKeys(session: ClusterSession, now: number): Promise<readonly WatchedKey[]> {
  // It names the mounts that a login has any right in, and every login may ask (OpenBao 2.7.2, Vault 1.14.0).
  const { auth = {} } = ((await session.read(readPath('readVisibleMounts'))) ?? {}) as Mounts;
  const found: WatchedKey[] = [];
  const add = (role: string, keys: readonly AccessKey[]): void => {
    const replaced = new Set(keys.map(({ replaces }) => replaces));
    for (const key of keys) {
      const { accessor, holder, expires } = key;
      if (expires === undefined || expires <= now || expires - key.created <= SHORT) continue;
      found.push({ role, accessor, holder, expires, isDue: !replaced.has(accessor) && isEnding(key, expires, now) });
    }
  };
  for (const [name, about] of Object.entries(auth)) {
    const mount = name.replace(/\/$/, '');
    if (about?.type === 'approle') {
      const path = listPath('approleRoles', { mount_point: mount });
      for (const role of await session.list(path)) add(`${path}/${role}`, await listKeys(session, { mount, role }));
    } else if (about?.type === 'cert') {
      const path = listPath('listCertRoles', { mount_point: mount });
      for (const role of await session.list(path)) {
        // A role that this login may not read would be taken for one without keys.
        await session.read(`${path}/${role}`);
        add(`${path}/${role}`, (await (await openCertificates(session, { mount, role }))?.list()) ?? []);
      }
    }
  }
  return found;
}

interface Mounts {
  readonly auth?: Readonly<Record<string, { readonly type?: string } | undefined>>;
}

/** A key for a week or two is not about to expire in its first half. */
const isEnding = (key: AccessKey, expires: number, now: number): boolean =>
  expiringKeys([key], Math.min(DAYS, (expires - key.created) / 2 / DAY), now).length > 0;
