import { isQuorateError } from '../core/errors.ts';
import { listPath } from '../vault/api/commands.ts';
import type { ClusterSession } from '../vault/cluster/peer.ts';
import { getVaultCliName } from '../vault/cluster/detect-vault-or-bao-cli.ts';
import { createCertificateApiKeyClient } from './client-certificates.ts';
import { FRESH_KEY_RESULT, issueSecretIdIdempotently } from './idempotent-secret-id.ts';
import {
  revokeSecretId,
  issueAppRoleSecretId,
  listSecretIds,
  readAppRole,
  type AuthRoleRef,
  awaitSecretIdReplication,
} from './secret-ids.ts';
import type { RoleApiKeyClient } from './api-key-client-interface.ts';

/**
 * Opens the client for a role's API keys, of either kind.
 * @param mount the auth method's mount; by default `approle` is tried, then `cert`.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function openApiKeyClientForRole(
  session: ClusterSession,
  role: string,
  mount?: string,
): Promise<RoleApiKeyClient> {
  try {
    return await createSecretIdApiKeyClient(session, { mount: mount ?? 'approle', role });
  } catch (error) {
    if (!isQuorateError(error, 'denied') && !isQuorateError(error, 'server-error')) throw error;
    const certificates = await createCertificateApiKeyClient(session, { mount: mount ?? 'cert', role }).catch(
      (certError: unknown) => {
        // A token for an AppRole's keys may not read cert roles, so this denial would hide the actual error.
        throw isQuorateError(certError, 'denied') ? error : certError;
      },
    );
    if (certificates !== undefined) return certificates;
    throw error;
  }
}

/**
 * Opens clients for all roles of an auth mount, by default of both `approle` and `cert`.
 * @param warn called if the token may not list the cert roles.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function openApiKeyClientsForAllRoles(
  session: ClusterSession,
  mount: string | undefined,
  warn: (text: string) => void,
): Promise<readonly RoleApiKeyClient[]> {
  const clients: RoleApiKeyClient[] = [];
  const [approle, cert] = [mount ?? 'approle', mount ?? 'cert'];
  for (const role of await session.list(listPath('approleRoles', { mount_point: approle }))) {
    clients.push(await createSecretIdApiKeyClient(session, { mount: approle, role }));
  }
  const certificates = session.list(listPath('listCertRoles', { mount_point: cert })).catch((error: unknown) => {
    if (!isQuorateError(error, 'denied')) throw error;
    warn(`skipped API keys that are client certificates: ${error.message}`);
    return [];
  });
  for (const role of await certificates) {
    const client = await createCertificateApiKeyClient(session, { mount: cert, role });
    if (client !== undefined) clients.push(client);
  }
  return clients;
}

/** @throws QuorateError `denied`, `server-error`. */
export async function createSecretIdApiKeyClient(session: ClusterSession, at: AuthRoleRef): Promise<RoleApiKeyClient> {
  const role = await readAppRole(session, at);
  return {
    at,
    role,
    list: () => listSecretIds(session, at),
    issue: async (buildRequest, { wrap, once }) =>
      once === undefined
        ? { ...(await issueAppRoleSecretId(session, at, await buildRequest(), { wrap })), ...FRESH_KEY_RESULT }
        : issueSecretIdIdempotently(session, at, buildRequest, once),
    waitForPeers: (key, signal) => awaitSecretIdReplication(session, at, key, signal),
    end: (accessor) => revokeSecretId(session, at, accessor),
    login(file, wrapped) {
      const mount = at.mount === 'approle' ? '' : `mount=${at.mount},`;
      return `approle,${mount}role-id=${role.roleId ?? ''},${wrapped ? 'wrapped-secret-id-file' : 'secret-id-file'}=${file}`;
    },
    limit: (requestedTtl) =>
      `the maximum TTL of auth/${at.mount} applies. To raise it: ${getVaultCliName()} auth tune -max-lease-ttl=${requestedTtl}s ${at.mount}/`,
  };
}
