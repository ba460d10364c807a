import { listPath, readPath } from '../../vault/api/commands.ts';
import type { Session } from '../../vault/peer.ts';
import type { Members } from '../../vault/responses.ts';
import { type Leftover, loginsLeft } from '../../vault/setup/leftovers.ts';
import { loginPath } from '../../vault/setup/logins.ts';
import { tokenRoleFor } from '../token-role.ts';
import { leasePolicy, loginPolicy, roleOfLogin } from './policies.ts';
import type { Setup } from './schema.ts';

/**
 * Roles are known by the policy that the setup made for whoever asks for them: its text names the mount, the connection
 * and the role. A login is taken for the setup's own if it gives access to roles of this connection and to nothing else,
 * with the settings that a setup writes. What has any other policy was made by somebody else, and so was everything of
 * another connection.
 * @returns in the order in which it is to be removed: what the others are known by is last.
 * @throws QuorateError `denied`, `server-error`, and as a request does.
 */
export async function findLeftovers(session: Session, setup: Setup, signal: AbortSignal): Promise<readonly Leftover[]> {
  const wanted = new Set(setup.roles.map(({ name }) => name));
  const made = await rolesMade(session, setup, signal);
  const gone = made.filter((role) => !wanted.has(role));
  const own = new Set(made.map(loginPolicy));
  const described = new Set(setup.login.map(loginPath));
  const logins = await loginsLeft(session, (live) => isOurs(live, own), described, signal);
  const roles: Leftover[] = [];
  for (const role of gone) {
    const { mount, connection } = setup;
    const live = (await session.read(`${mount}/roles/${role}`, { signal })) as Members | null;
    if (live?.['db_name'] === connection.name) {
      roles.push({ path: `${mount}/roles/${role}`, lines: [`- db_name: ${connection.name}`] });
    }
    const tokenRole = readPath('getTokenRole', { role_name: tokenRoleFor(role) });
    for (const path of [tokenRole, readPath('readAclPolicy', { name: leasePolicy(role) })]) {
      if ((await session.read(path, { signal })) !== null) roles.push({ path, lines: [] });
    }
    roles.push({ path: `sys/policies/acl/${loginPolicy(role)}`, lines: [] });
  }
  return [...logins, ...roles];
}

async function rolesMade(session: Session, setup: Setup, signal: AbortSignal): Promise<readonly string[]> {
  const made: string[] = [];
  for (const name of await session.list(listPath('listAclPolicies'), { signal })) {
    const role = roleOfLogin(name);
    if (role === undefined) continue;
    const live = (await session.read(readPath('readAclPolicy', { name }), { signal })) as Members | null;
    const text = String(live?.['policy']);
    const names = (path: string): boolean => text.includes(`path "${path}"`);
    if (names(`${setup.mount}/creds/${role}`) && names(`${setup.mount}/config/${setup.connection.name}`)) {
      made.push(role);
    }
  }
  return made;
}

function isOurs(login: Members, own: ReadonlySet<string>): boolean {
  const policies = login['token_policies'];
  return (
    Array.isArray(policies) &&
    policies.length > 0 &&
    policies.every((one) => own.has(String(one))) &&
    login['token_no_default_policy'] === true &&
    login['token_ttl'] === login['token_max_ttl']
  );
}
