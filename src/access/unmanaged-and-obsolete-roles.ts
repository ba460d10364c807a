import { QuorateError } from '../core/errors.ts';
import { listPath } from '../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../vault/cluster/peer.ts';
import type { ResponseFields } from '../vault/responses/parse.ts';
import type { ResourceChange } from '../vault/setup/diff.ts';
import { type StaleResource, findStaleAuthRoles } from '../vault/setup/stale-resources.ts';
import {
  findObsoleteEngineRoles,
  findObsoleteTransitTokenRoles,
  findUnmanagedEngine,
} from './engines/unmanaged-and-obsolete-engines.ts';
import { apiKeyAdminPolicyName, listRolesWithApiKeys, rolePolicyName } from './build-auth-roles-and-policies.ts';
import { type AccessSetupFile, listAuthRolePaths } from './setup-file-schema.ts';

const getTokenPolicies = (authRole: ResponseFields): readonly string[] =>
  Array.isArray(authRole['token_policies']) ? authRole['token_policies'].map(String) : [];

/**
 * Rejects changes to existing roles, engines and JWT settings that were not created from this file. Other jobs may use
 * them, and would get different capabilities or networks.
 * @throws QuorateError `preflight-failed`; as a request does.
 */
export async function assertNoUnmanagedRoleChanges(
  session: PeerSession,
  setup: AccessSetupFile,
  changes: readonly ResourceChange[],
  signal: AbortSignal,
): Promise<void> {
  const authRolePaths = listAuthRolePaths(setup);
  const policyPrefix = rolePolicyName(setup, '');
  for (const { resource, state } of changes) {
    const { path } = resource;
    if (state !== 'changed') continue;
    if (/^auth\/[^/]+\/config$/.test(path)) {
      throw new QuorateError(
        'preflight-failed',
        `${path} trusts a different JWT issuer, and applies to all roles of that mount`,
        {
          hint: 'Use another mount in the setup file, or add --take-over if nothing else uses this mount.',
        },
      );
    }
    const engine = await findUnmanagedEngine(session, setup, path, signal);
    if (engine !== undefined) {
      throw new QuorateError(
        'preflight-failed',
        `${path} already exists, and the engine ${engine} was not created from this setup file`,
        {
          hint: 'Use another name or mount in the setup file, or add --take-over to overwrite the existing configuration, which also affects its current users.',
        },
      );
    }
    if (!authRolePaths.has(path)) continue;
    const existing = (await session.read(path, { signal })) as ResponseFields | null;
    if (existing === null || getTokenPolicies(existing).some((one) => one.startsWith(policyPrefix))) continue;
    throw new QuorateError('preflight-failed', `${path} already exists and was not created from this setup file`, {
      hint: 'Use another name or mount in the setup file, or add --take-over to overwrite the existing configuration, which also affects its current users.',
    });
  }
}

/**
 * Finds resources created by an earlier version of the file, identified by their policies. Auth roles come first, so
 * that none is left referring to a policy name that a later file reuses.
 * @throws QuorateError `denied`, `server-error`, and as a request does.
 */
export async function findObsoleteAuthRolesAndPolicies(
  session: PeerSession,
  setup: AccessSetupFile,
  signal: AbortSignal,
): Promise<readonly StaleResource[]> {
  const policyPrefix = rolePolicyName(setup, '');
  const isManaged = (authRole: ResponseFields): boolean => {
    const policies = getTokenPolicies(authRole);
    return policies.length > 0 && policies.every((one) => one.startsWith(policyPrefix));
  };
  const staleRoles = await findStaleAuthRoles(session, isManaged, listAuthRolePaths(setup), signal);
  const rateLimitedRoles = new Set(
    setup.roles.filter((one) => one['logins-per-minute'] !== undefined).map(({ name }) => name),
  );
  const roleNames = new Set(setup.roles.map(({ name }) => name));
  const findObsolete = async (folder: string, expected: ReadonlySet<string>): Promise<readonly StaleResource[]> =>
    (await session.list(folder, { signal }))
      .filter((name) => name.startsWith(policyPrefix) && !expected.has(name.slice(policyPrefix.length)))
      .map((name) => ({ path: `${folder}/${name}`, lines: [] }));
  const adminPolicy = apiKeyAdminPolicyName(setup);
  const needsAdminPolicy = listRolesWithApiKeys(setup).length > 0;
  const policies = await session.list(listPath('listAclPolicies'), { signal });
  return [
    ...staleRoles,
    ...(await findObsoleteEngineRoles(session, setup, signal)),
    ...(await findObsoleteTransitTokenRoles(session, setup, policies, signal)),
    ...(await findObsolete(listPath('listRateLimitQuotas'), rateLimitedRoles)),
    ...(await findObsolete(listPath('listAclPolicies'), roleNames)),
    ...(!needsAdminPolicy && policies.includes(adminPolicy)
      ? [{ path: `sys/policies/acl/${adminPolicy}`, lines: [] }]
      : []),
  ];
}
