import { listPath, readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { ResponseFields } from '../../vault/responses/parse.ts';
import { type StaleResource, findStaleAuthRoles } from '../../vault/setup/stale-resources.ts';
import { getAuthRolePath } from '../../vault/setup/auth-roles.ts';
import { databaseTokenRoleName } from '../token-role.ts';
import { databaseLeasePolicyName, databaseAuthRolePolicyName, parseRoleFromPolicyName } from './policies.ts';
import type { DatabaseSetup } from './schema.ts';

/**
 * Finds the roles and auth roles that an earlier setup created and the file no longer defines. A role is recognised by
 * its auth role policy, whose text names the mount, the connection and the role. An auth role is recognised if it
 * grants only this connection's roles, with the settings that a setup writes. Auth roles with any other policy, and
 * other connections' resources, are left alone.
 * @returns the resources in deletion order. The policy that identifies the others comes last.
 * @throws QuorateError `denied`, `server-error`, or a request's error.
 */
export async function findObsoleteDatabaseResources(
  session: PeerSession,
  setup: DatabaseSetup,
  signal: AbortSignal,
): Promise<readonly StaleResource[]> {
  const definedRoles = new Set(setup.roles.map(({ name }) => name));
  const createdRoles = await listRolesCreatedBySetup(session, setup, signal);
  const obsoleteRoles = createdRoles.filter((role) => !definedRoles.has(role));
  const setupPolicies = new Set(createdRoles.map(databaseAuthRolePolicyName));
  const definedAuthRolePaths = new Set(setup.login.map(getAuthRolePath));
  const staleAuthRoles = await findStaleAuthRoles(
    session,
    (current) => isCreatedBySetup(current, setupPolicies),
    definedAuthRolePaths,
    signal,
  );
  const roles: StaleResource[] = [];
  for (const role of obsoleteRoles) {
    const { mount, connection } = setup;
    const current = (await session.read(`${mount}/roles/${role}`, { signal })) as ResponseFields | null;
    if (current?.['db_name'] === connection.name) {
      roles.push({ path: `${mount}/roles/${role}`, lines: [`- db_name: ${connection.name}`] });
    }
    const tokenRole = readPath('getTokenRole', { role_name: databaseTokenRoleName(role) });
    for (const path of [tokenRole, readPath('readAclPolicy', { name: databaseLeasePolicyName(role) })]) {
      if ((await session.read(path, { signal })) !== null) roles.push({ path, lines: [] });
    }
    roles.push({ path: `sys/policies/acl/${databaseAuthRolePolicyName(role)}`, lines: [] });
  }
  return [...staleAuthRoles, ...roles];
}

async function listRolesCreatedBySetup(
  session: PeerSession,
  setup: DatabaseSetup,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const createdRoles: string[] = [];
  for (const name of await session.list(listPath('listAclPolicies'), { signal })) {
    const role = parseRoleFromPolicyName(name);
    if (role === undefined) continue;
    const current = (await session.read(readPath('readAclPolicy', { name }), { signal })) as ResponseFields | null;
    const text = String(current?.['policy']);
    const mentionsPath = (path: string): boolean => text.includes(`path "${path}"`);
    if (
      mentionsPath(`${setup.mount}/creds/${role}`) &&
      mentionsPath(`${setup.mount}/config/${setup.connection.name}`)
    ) {
      createdRoles.push(role);
    }
  }
  return createdRoles;
}

function isCreatedBySetup(authRole: ResponseFields, setupPolicies: ReadonlySet<string>): boolean {
  const policies = authRole['token_policies'];
  return (
    Array.isArray(policies) &&
    policies.length > 0 &&
    policies.every((one) => setupPolicies.has(String(one))) &&
    authRole['token_no_default_policy'] === true &&
    authRole['token_ttl'] === authRole['token_max_ttl']
  );
}
