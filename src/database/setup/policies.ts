import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { diffResource, type ResourceChange } from '../../vault/setup/diff.ts';
import { createVaultResource, type PolicyRule, renderPolicyHcl } from '../../vault/setup/resource.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { idempotencyStorePolicyRules } from '../../credentials/idempotency-store.ts';
import { databaseTokenRoleName } from '../token-role.ts';
import type { DatabaseSetup, DatabaseSetupRole } from './schema.ts';

/**
 * Returns the policy name for a lease's child token. The policy allows requesting, renewing, revoking and looking up
 * the lease.
 */
export const databaseLeasePolicyName = (role: string): string => `quorate-db-${role}`;
/** Returns the policy name for auth roles that may request the role's credentials. */
export const databaseAuthRolePolicyName = (role: string): string => `quorate-db-${role}-login`;
/** Returns the role of a `databaseAuthRolePolicyName` policy, or undefined for any other policy. */
export const parseRoleFromPolicyName = (policy: string): string | undefined =>
  /^quorate-db-([a-z0-9][a-z0-9_-]*)-login$/.exec(policy)?.[1];
/** Returns the policy name for operators who manage all leases of a mount. */
const operatorPolicy = (mount: string): string => `quorate-db-${mount}-operator`;
/**
 * Returns the policy name for rotating and repairing the connection's password. Its holders can also point the
 * connection at another server.
 */
const adminPolicy = (mount: string, connection: string): string => `quorate-db-${mount}-${connection}-admin`;

const LEASE_RULES = [
  ['sys/leases/lookup', 'update'],
  ['sys/leases/renew', 'update'],
  ['sys/leases/revoke', 'update'],
  ['auth/token/lookup-self', 'read'],
  ['auth/token/renew-self', 'update'],
  ['auth/token/revoke-self', 'update'],
] as const;

/**
 * Returns a setup's policies by name.
 * @throws QuorateError `document-invalid` if two would have the same name.
 */
export function buildDatabasePolicies(setup: DatabaseSetup): Readonly<Record<string, string>> {
  const policies: Record<string, string> = {};
  const add = (name: string, rules: readonly PolicyRule[]): void => {
    if (Object.hasOwn(policies, name)) {
      throw new QuorateError('document-invalid', `two roles of this file would share the policy ${name}`, {
        hint: 'Rename one of the roles: policy names are role names with -login, -operator or -admin appended.',
      });
    }
    policies[name] = renderPolicyHcl(rules);
  };
  for (const role of setup.roles) {
    add(databaseLeasePolicyName(role.name), [[`${setup.mount}/creds/${role.name}`, 'read'], ...LEASE_RULES]);
    add(databaseAuthRolePolicyName(role.name), loginRules(setup, role));
  }
  add(operatorPolicy(setup.mount), [
    // Listing leases requires sudo.
    [`sys/leases/lookup/${setup.mount}/creds/*`, 'list', 'sudo'],
    [`sys/leases/lookup/${setup.mount}/creds`, 'list', 'sudo'],
    [`${setup.mount}/roles`, 'list'],
    [`${setup.mount}/roles/*`, 'read'],
    [`${setup.mount}/config`, 'list'],
    [`${setup.mount}/config/*`, 'read'],
    ...LEASE_RULES,
  ]);
  add(adminPolicy(setup.mount, setup.connection.name), [...buildAdminRules(setup), LIST_NAMESPACES_RULE]);
  return policies;
}

/** Lets `db rotate-root` see whether child namespaces exist, whose connections it cannot search. */
const LIST_NAMESPACES_RULE: PolicyRule = ['sys/namespaces', 'list'];

function buildAdminRules(setup: DatabaseSetup): readonly PolicyRule[] {
  const { name } = setup.connection;
  return [
    // To find other connections with the same account, which a rotation would lock out.
    ['sys/mounts', 'read'],
    [`${setup.mount}/config`, 'list'],
    [`${setup.mount}/config/*`, 'read'],
    [`${setup.mount}/config/${name}`, 'read', 'update'],
    [`${setup.mount}/reset/${name}`, 'update'],
    [`${setup.mount}/rotate-root/${name}`, 'update'],
    // A credential is issued and revoked to verify that Vault can log in.
    ...setup.roles.map((role) => [`${setup.mount}/creds/${role.name}`, 'read'] as const),
    ...LEASE_RULES,
  ];
}

function loginRules(setup: DatabaseSetup, role: DatabaseSetupRole): PolicyRule[] {
  return [
    [`${setup.mount}/creds/${role.name}`, 'read'],
    // To read the database's address. Vault never returns the connection's password.
    [`${setup.mount}/roles/${role.name}`, 'read'],
    [`${setup.mount}/config/${setup.connection.name}`, 'read'],
    ...LEASE_RULES,
    [`auth/token/create/${databaseTokenRoleName(role.name)}`, 'update'],
    ...(setup.idempotency ? idempotencyStorePolicyRules() : []),
  ];
}

const POLICY_PATH_PREFIX = 'sys/policies/acl/';

/**
 * Marks the admin policy as unchanged if it is exactly the policy of earlier releases, which lacks
 * `LIST_NAMESPACES_RULE`. Otherwise an upgrade of quorate would make `db setup --check` report drift.
 * @throws as `diffResource`.
 */
export async function acceptEarlierAdminPolicy(
  session: PeerSession,
  setup: DatabaseSetup,
  changes: readonly ResourceChange[],
  signal: AbortSignal,
): Promise<readonly ResourceChange[]> {
  const path = POLICY_PATH_PREFIX + adminPolicy(setup.mount, setup.connection.name);
  const index = changes.findIndex(({ resource, state }) => resource.path === path && state === 'changed');
  if (index < 0) return changes;
  const earlierPolicy = createVaultResource(path, { policy: renderPolicyHcl(buildAdminRules(setup)) });
  const comparison = await diffResource(session, earlierPolicy, signal);
  return comparison.state === 'same' ? changes.with(index, comparison) : changes;
}

/** Extracts the mount and the role from the text of a setup's policy. */
const CREDS_PATH_PATTERN = /path "([a-z0-9_-]+)\/creds\/([a-z0-9_-]+)"/;

/**
 * Checks that the setup would not overwrite another mount's policy. Policies are named after roles, and users' auth
 * roles refer to those names. If another mount has a role of the same name, this setup would remove its users' access.
 * @param changes the changes that the setup would write.
 * @throws QuorateError `preflight-failed`, or a request's error.
 */
export async function assertNoPolicyNameConflict(
  session: PeerSession,
  { mount }: DatabaseSetup,
  changes: readonly ResourceChange[],
  signal: AbortSignal,
): Promise<void> {
  for (const { resource, state } of changes) {
    if (state !== 'changed' || !resource.path.startsWith(POLICY_PATH_PREFIX)) continue;
    const current = (await session.read(resource.path, { signal })) as { readonly policy?: unknown } | null;
    const [, policyMount, role = ''] = CREDS_PATH_PATTERN.exec(String(current?.policy)) ?? [];
    if (
      policyMount === undefined ||
      policyMount === mount ||
      !(await pathMayExist(session, `${policyMount}/roles/${role}`, signal))
    )
      continue;
    const name = resource.path.slice(POLICY_PATH_PREFIX.length);
    throw new QuorateError(
      'preflight-failed',
      `the policy ${name} already belongs to the role ${role} of the mount ${policyMount}`,
      {
        hint: `Policies are named after roles, so role names must be unique across mounts. Rename the role in this file, for example to ${mount}-${role}.`,
      },
    );
  }
}

/** Reports whether a path exists. A path that the token may not read is assumed to exist. */
async function pathMayExist(session: PeerSession, path: string, signal: AbortSignal): Promise<boolean> {
  try {
    return (await session.read(path, { signal })) !== null;
  } catch (error) {
    if (isQuorateError(error, 'denied')) return true;
    throw error;
  }
}
