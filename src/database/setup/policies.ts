import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { ResourceChange } from '../../vault/setup/diff.ts';
import { type PolicyRule, renderPolicyHcl } from '../../vault/setup/resource.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { idempotencyStorePolicyRules } from '../../credentials/idempotency-store.ts';
import { databaseTokenRoleName } from '../token-role.ts';
import type { DatabaseSetup, DatabaseSetupRole } from './schema.ts';

/** The policy of the child token that a lease hangs on: to get it, keep it, end it, and see that it is gone. */
export const databaseLeasePolicyName = (role: string): string => `quorate-db-${role}`;
/** The policy of who may ask for the role's credentials. */
export const databaseAuthRolePolicyName = (role: string): string => `quorate-db-${role}-login`;
/** The role of such a policy; undefined for any other. */
export const parseRoleFromPolicyName = (policy: string): string | undefined =>
  /^quorate-db-([a-z0-9][a-z0-9_-]*)-login$/.exec(policy)?.[1];
/** The policy of people who look after all leases of a mount. */
const operatorPolicy = (mount: string): string => `quorate-db-${mount}-operator`;
/** The policy of who rotates the connection's own password, and repairs the connection: whoever has it can point the connection elsewhere. */
const adminPolicy = (mount: string, connection: string): string => `quorate-db-${mount}-${connection}-admin`;

const LEASES = [
  ['sys/leases/lookup', 'update'],
  ['sys/leases/renew', 'update'],
  ['sys/leases/revoke', 'update'],
  ['auth/token/lookup-self', 'read'],
  ['auth/token/renew-self', 'update'],
  ['auth/token/revoke-self', 'update'],
] as const;

/** By name, the policies that a setup needs. @throws QuorateError `document-invalid` where two have one name. */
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
    add(databaseLeasePolicyName(role.name), [[`${setup.mount}/creds/${role.name}`, 'read'], ...LEASES]);
    add(databaseAuthRolePolicyName(role.name), loginRules(setup, role));
  }
  add(operatorPolicy(setup.mount), [
    // Listing leases takes sudo.
    [`sys/leases/lookup/${setup.mount}/creds/*`, 'list', 'sudo'],
    [`sys/leases/lookup/${setup.mount}/creds`, 'list', 'sudo'],
    [`${setup.mount}/roles`, 'list'],
    [`${setup.mount}/roles/*`, 'read'],
    [`${setup.mount}/config`, 'list'],
    [`${setup.mount}/config/*`, 'read'],
    ...LEASES,
  ]);
  const { name } = setup.connection;
  add(adminPolicy(setup.mount, name), [
    // Another connection with the same account would be locked out.
    ['sys/mounts', 'read'],
    [`${setup.mount}/config`, 'list'],
    [`${setup.mount}/config/*`, 'read'],
    [`${setup.mount}/config/${name}`, 'read', 'update'],
    [`${setup.mount}/reset/${name}`, 'update'],
    [`${setup.mount}/rotate-root/${name}`, 'update'],
    // One is made and revoked to prove that the server logs in.
    ...setup.roles.map((role) => [`${setup.mount}/creds/${role.name}`, 'read'] as const),
    ...LEASES,
  ]);
  return policies;
}

function loginRules(setup: DatabaseSetup, role: DatabaseSetupRole): PolicyRule[] {
  return [
    [`${setup.mount}/creds/${role.name}`, 'read'],
    // Where the database is; the connection's password is never given back.
    [`${setup.mount}/roles/${role.name}`, 'read'],
    [`${setup.mount}/config/${setup.connection.name}`, 'read'],
    ...LEASES,
    [`auth/token/create/${databaseTokenRoleName(role.name)}`, 'update'],
    ...(setup.idempotency ? idempotencyStorePolicyRules() : []),
  ];
}

const POLICY = 'sys/policies/acl/';
/** The role that a policy of a setup is for. */
const ROLE = /path "([a-z0-9_-]+)\/creds\/([a-z0-9_-]+)"/;

/**
 * Policies are named after roles, and people have those names in their logins. Where another mount has a role of the same
 * name, this setup would take the rights of its logins away.
 * @param changes what the setup would write.
 * @throws QuorateError `preflight-failed`; as a request does.
 */
export async function assertNoPolicyNameConflict(
  session: PeerSession,
  { mount }: DatabaseSetup,
  changes: readonly ResourceChange[],
  signal: AbortSignal,
): Promise<void> {
  for (const { resource, state } of changes) {
    if (state !== 'changed' || !resource.path.startsWith(POLICY)) continue;
    const live = (await session.read(resource.path, { signal })) as { readonly policy?: unknown } | null;
    const [, theirs, role = ''] = ROLE.exec(String(live?.policy)) ?? [];
    if (theirs === undefined || theirs === mount || !(await isThere(session, `${theirs}/roles/${role}`, signal)))
      continue;
    const name = resource.path.slice(POLICY.length);
    throw new QuorateError(
      'preflight-failed',
      `the policy ${name} already belongs to the role ${role} of the mount ${theirs}`,
      {
        hint: `Policies are named after roles, so role names must be unique across mounts. Rename the role in this file, for example to ${mount}-${role}.`,
      },
    );
  }
}

/** What may not be looked at may be there. */
async function isThere(session: PeerSession, path: string, signal: AbortSignal): Promise<boolean> {
  try {
    return (await session.read(path, { signal })) !== null;
  } catch (error) {
    if (isQuorateError(error, 'denied')) return true;
    throw error;
  }
}
