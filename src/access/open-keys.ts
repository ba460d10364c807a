import { isQuorateError } from '../core/errors.ts';
import { listPath } from '../vault/api/commands.ts';
import type { ClusterSession } from '../vault/peer.ts';
import { serverCli } from '../vault/server-cli.ts';
import { openCertificates } from './certificate-keys.ts';
import { FIRST, issueKeyOnce } from './key-once.ts';
import { endKey, issueKey, listKeys, readRole, type RoleAt, waitForPeers } from './keys.ts';
import type { RoleKeys } from './role-keys.ts';

/**
 * The keys of a role, whichever kind they are.
 * @param mount of its method; by default AppRole's, and then that of certificates.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function openKeys(session: ClusterSession, role: string, mount?: string): Promise<RoleKeys> {
  try {
    return await openSecretIds(session, { mount: mount ?? 'approle', role });
  } catch (error) {
    if (!isQuorateError(error, 'denied') && !isQuorateError(error, 'server-error')) throw error;
    const certificates = await openCertificates(session, { mount: mount ?? 'cert', role });
    if (certificates !== undefined) return certificates;
    throw error;
  }
}

/**
 * Those of all roles of a method, or of both by their usual names.
 * @param warn is told what this login may not see.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function openAllKeys(
  session: ClusterSession,
  mount: string | undefined,
  warn: (text: string) => void,
): Promise<readonly RoleKeys[]> {
  const found: RoleKeys[] = [];
  const [approle, cert] = [mount ?? 'approle', mount ?? 'cert'];
  for (const role of await session.list(listPath('approleRoles', { mount_point: approle }))) {
    found.push(await openSecretIds(session, { mount: approle, role }));
  }
  const certificates = session.list(listPath('listCertRoles', { mount_point: cert })).catch((error: unknown) => {
    if (!isQuorateError(error, 'denied')) throw error;
    warn(`skipped client certificate keys: ${error.message}`);
    return [];
  });
  for (const role of await certificates) {
    const keys = await openCertificates(session, { mount: cert, role });
    if (keys !== undefined) found.push(keys);
  }
  return found;
}

/** @throws QuorateError `denied`, `server-error`. */
export async function openSecretIds(session: ClusterSession, at: RoleAt): Promise<RoleKeys> {
  const role = await readRole(session, at);
  return {
    at,
    role,
    list: () => listKeys(session, at),
    issue: async (ask, { wrap, once }) =>
      once === undefined
        ? { ...(await issueKey(session, at, await ask(), { wrap })), ...FIRST }
        : issueKeyOnce(session, at, ask, once),
    waitForPeers: (key, signal) => waitForPeers(session, at, key, signal),
    end: (accessor) => endKey(session, at, accessor),
    login(file, wrapped) {
      const mount = at.mount === 'approle' ? '' : `mount=${at.mount},`;
      return `approle,${mount}role-id=${role.roleId ?? ''},${wrapped ? 'wrapped-secret-id-file' : 'secret-id-file'}=${file}`;
    },
    limit: (wanted) =>
      `that is the maximum TTL of auth/${at.mount}. To raise it: ${serverCli()} auth tune -max-lease-ttl=${wanted}s ${at.mount}/`,
  };
}
