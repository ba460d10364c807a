import { defined } from '../../core/defined.ts';
import { loginResources, type SetupLogin as Login } from '../../vault/setup/logins.ts';
import { plain, type Resource } from '../../vault/setup/resource.ts';
import { storeResources } from '../../credentials/idempotency-store.ts';
import { tokenRoleFor } from '../token-role.ts';
import { leasePolicy, loginPolicy, policiesOf } from './policies.ts';
import type { LoadedSetup, Setup, SetupLogin } from './schema.ts';
import { engineOf } from './engines.ts';

/** Everything, in the order in which it is written. */
export function resourcesOf({ setup, ca, files }: LoadedSetup): readonly Resource[] {
  const { mount, connection, roles, login, idempotency, network } = setup;
  return [
    { path: `sys/mounts/${mount}`, data: { type: 'database' }, kind: 'mount' },
    ...(idempotency ? storeResources() : []),
    { path: `${mount}/config/${connection.name}`, data: connectionData(setup, ca?.text), kind: 'connection' },
    ...roles.map((role) =>
      plain(`${mount}/roles/${role.name}`, {
        db_name: connection.name,
        default_ttl: role.ttl,
        max_ttl: role['max-ttl'],
        ...engineOf(connection).statementsOf(role, connection),
      }),
    ),
    ...Object.entries(policiesOf(setup)).map(([name, policy]) => plain(`sys/policies/acl/${name}`, { policy })),
    ...roles.map((role) =>
      plain(`auth/token/roles/${tokenRoleFor(role.name)}`, {
        allowed_policies: [leasePolicy(role.name)],
        token_no_default_policy: true,
        orphan: false,
        renewable: true,
        token_explicit_max_ttl: role['max-ttl'],
        token_bound_cidrs: network,
      }),
    ),
    ...loginResources(loginsOf(login, network), files),
  ];
}

function connectionData({ connection, roles }: Setup, ca: string | undefined): Readonly<Record<string, unknown>> {
  const engine = engineOf(connection);
  const template = engine.usernameTemplate(connection);
  return {
    ...engine.connectionData(connection, ca),
    username: connection.admin,
    ...defined({ username_template: template }),
    allowed_roles: roles.map(({ name }) => name),
  };
}

/** Whoever logs in may ask for the credentials of these roles. */
export const loginsOf = (logins: readonly SetupLogin[], network: readonly string[]): readonly Login[] =>
  logins.map((one) => ({ ...one, policies: one.roles.map(loginPolicy), network }));
