import { omitUndefined } from '../../core/omit-undefined.ts';
import { buildAuthResources, type AuthRoleSpec as Login } from '../../vault/setup/auth-roles.ts';
import { createVaultResource, type VaultResource } from '../../vault/setup/resource.ts';
import { idempotencyStoreVaultResources } from '../../credentials/idempotency-store.ts';
import { databaseTokenRoleName } from '../token-role.ts';
import { databaseLeasePolicyName, databaseAuthRolePolicyName, buildDatabasePolicies } from './policies.ts';
import type { LoadedDatabaseSetup, DatabaseSetup, DatabaseAuthRole } from './schema.ts';
import { getDatabaseSetupEngine } from './select-engine.ts';

/** Returns all Vault resources of a setup, in the order in which they are written. */
export function buildDatabaseResources({ setup, ca, files }: LoadedDatabaseSetup): readonly VaultResource[] {
  const { mount, connection, roles, login, idempotency, network } = setup;
  return [
    { path: `sys/mounts/${mount}`, data: { type: 'database' }, kind: 'mount' },
    ...(idempotency ? idempotencyStoreVaultResources() : []),
    { path: `${mount}/config/${connection.name}`, data: connectionData(setup, ca?.text), kind: 'connection' },
    ...roles.map((role) =>
      createVaultResource(`${mount}/roles/${role.name}`, {
        db_name: connection.name,
        default_ttl: role.ttl,
        max_ttl: role['max-ttl'],
        ...getDatabaseSetupEngine(connection).statementsOf(role, connection),
      }),
    ),
    ...Object.entries(buildDatabasePolicies(setup)).map(([name, policy]) =>
      createVaultResource(`sys/policies/acl/${name}`, { policy }),
    ),
    ...roles.map((role) =>
      createVaultResource(`auth/token/roles/${databaseTokenRoleName(role.name)}`, {
        allowed_policies: [databaseLeasePolicyName(role.name)],
        token_no_default_policy: true,
        orphan: false,
        renewable: true,
        token_explicit_max_ttl: role['max-ttl'],
        token_bound_cidrs: network,
      }),
    ),
    ...buildAuthResources(buildDatabaseAuthRoles(login, network), files),
  ];
}

function connectionData(
  { connection, roles }: DatabaseSetup,
  ca: string | undefined,
): Readonly<Record<string, unknown>> {
  const engine = getDatabaseSetupEngine(connection);
  const template = engine.usernameTemplate(connection);
  return {
    ...engine.connectionData(connection, ca),
    username: connection.admin,
    ...omitUndefined({ username_template: template }),
    allowed_roles: roles.map(({ name }) => name),
  };
}

/** Returns the auth roles, each with the policies for requesting its database roles' credentials. */
export const buildDatabaseAuthRoles = (
  logins: readonly DatabaseAuthRole[],
  network: readonly string[],
): readonly Login[] => logins.map((one) => ({ ...one, policies: one.roles.map(databaseAuthRolePolicyName), network }));
