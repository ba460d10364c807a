import { isQuorateError } from '../core/errors.ts';
import { listPath } from '../vault/api/node-vault-commands.ts';
import type { ClusterSession } from '../vault/cluster/peer.ts';
import { getVaultCliName } from '../vault/cluster/detect-vault-or-bao-cli.ts';
import { createClientCertificateManager } from './client-certificates.ts';
import { NEWLY_ISSUED_SECRET_ID_FLAGS, issueSecretIdIdempotently } from './idempotent-secret-id.ts';
import {
  revokeSecretId,
  issueAppRoleSecretId,
  listSecretIds,
  readAppRole,
  type AuthRoleRef,
  awaitSecretIdReplication,
} from './secret-ids.ts';
import type { ApiKeyManager } from './api-key-client-interface.ts';

/**
 * Opens the client for a role's API keys, of either kind.
 * @param mount the auth method's mount; by default `approle` is tried, then `cert`.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function openApiKeyClientForRole(
  session: ClusterSession,
  role: string,
  mount?: string,
): Promise<ApiKeyManager> {
  try {
    return await createSecretIdManager(session, { mount: mount ?? 'approle', role });
  } catch (error) {
    if (!isQuorateError(error, 'denied') && !isQuorateError(error, 'server-error')) throw error;
    const certificates = await createClientCertificateManager(session, { mount: mount ?? 'cert', role }).catch(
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
): Promise<readonly ApiKeyManager[]> {
  const clients: ApiKeyManager[] = [];
  const [approle, cert] = [mount ?? 'approle', mount ?? 'cert'];
  for (const role of await session.list(listPath('approleRoles', { mount_point: approle }))) {
    clients.push(await createSecretIdManager(session, { mount: approle, role }));
  }
  const certificates = session.list(listPath('listCertRoles', { mount_point: cert })).catch((error: unknown) => {
    if (!isQuorateError(error, 'denied')) throw error;
    warn(`skipped API keys that are client certificates: ${error.message}`);
    return [];
  });
  for (const role of await certificates) {
    const client = await createClientCertificateManager(session, { mount: cert, role });
    if (client !== undefined) clients.push(client);
  }
  return clients;
}

/** @throws QuorateError `denied`, `server-error`. */
export async function createSecretIdManager(session: ClusterSession, at: AuthRoleRef): Promise<ApiKeyManager> {
  const role = await readAppRole(session, at);
  return {
    at,
    role,
    list: () => listSecretIds(session, at),
    issue: async (buildRequest, { wrap, once }) =>
      once === undefined
        ? {
            ...(await issueAppRoleSecretId(session, at, await buildRequest(), { wrap })),
            ...NEWLY_ISSUED_SECRET_ID_FLAGS,
          }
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
