import { listPath, readPath } from '../../vault/api/commands.ts';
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
  const wanted = new Set(setup.roles.map(({ name }) => name));
  const made = await listRolesCreatedBySetup(session, setup, signal);
  const gone = made.filter((role) => !wanted.has(role));
  const own = new Set(made.map(databaseAuthRolePolicyName));
  const described = new Set(setup.login.map(getAuthRolePath));
  const logins = await findStaleAuthRoles(session, (live) => isCreatedBySetup(live, own), described, signal);
  const roles: StaleResource[] = [];
  for (const role of gone) {
    const { mount, connection } = setup;
    const live = (await session.read(`${mount}/roles/${role}`, { signal })) as ResponseFields | null;
    if (live?.['db_name'] === connection.name) {
      roles.push({ path: `${mount}/roles/${role}`, lines: [`- db_name: ${connection.name}`] });
    }
    const tokenRole = readPath('getTokenRole', { role_name: databaseTokenRoleName(role) });
    for (const path of [tokenRole, readPath('readAclPolicy', { name: databaseLeasePolicyName(role) })]) {
      if ((await session.read(path, { signal })) !== null) roles.push({ path, lines: [] });
    }
    roles.push({ path: `sys/policies/acl/${databaseAuthRolePolicyName(role)}`, lines: [] });
  }
  return [...logins, ...roles];
}

async function listRolesCreatedBySetup(
  session: PeerSession,
  setup: DatabaseSetup,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const made: string[] = [];
  for (const name of await session.list(listPath('listAclPolicies'), { signal })) {
    const role = parseRoleFromPolicyName(name);
    if (role === undefined) continue;
    const live = (await session.read(readPath('readAclPolicy', { name }), { signal })) as ResponseFields | null;
    const text = String(live?.['policy']);
    const names = (path: string): boolean => text.includes(`path "${path}"`);
    if (names(`${setup.mount}/creds/${role}`) && names(`${setup.mount}/config/${setup.connection.name}`)) {
      made.push(role);
    }
  }
  return made;
}

function isCreatedBySetup(login: ResponseFields, own: ReadonlySet<string>): boolean {
  const policies = login['token_policies'];
  return (
    Array.isArray(policies) &&
    policies.length > 0 &&
    policies.every((one) => own.has(String(one))) &&
    login['token_no_default_policy'] === true &&
    login['token_ttl'] === login['token_max_ttl']
  );
}
