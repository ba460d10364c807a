import type { DatabaseAddress } from './drivers/driver-interface.ts';
import { QuorateError } from '../core/errors.ts';
import type { VaultRequestOptions } from '../vault/cluster/peer.ts';
import { isDatabaseAuthFailure } from './classify-errors.ts';
import { type VaultSession, databaseEngineError } from './vault-session.ts';
import { getListKeys, type ResponseFields, getResponseData } from '../vault/responses/parse.ts';
import { getVaultCliName } from '../vault/cluster/detect-vault-or-bao-cli.ts';
import { isEngineNotMounted, engineNotMountedError } from './diagnose-credential-failure.ts';
import { readConnectionCa, type DiscoveredDatabaseAddress, parseConnectionSettings } from './database-address.ts';

/** A connection of the database engine, `MOUNT/config/NAME`, as far as the server tells. */
export interface DatabaseConnectionConfig {
  readonly mount: string;
  readonly name: string;
  /** The account that the server logs in with. */
  readonly username: string;
  /** Where the server reaches the database; undefined where `parseConnectionSettings` refuses it. */
  readonly target: DatabaseAddress | undefined;
  /** In PEM: by whom the server verifies the database, where it tells. */
  readonly authority: string | undefined;
  readonly allowedRoles: readonly string[];
  /** How users are named; undefined for the server's own way. */
  readonly usernameTemplate: string | undefined;
  /** All that the server tells, to compare. The password is never among it. */
  readonly settings: Readonly<Record<string, unknown>>;
}

/** @throws QuorateError `denied`, `server-error` (no such connection), `server-response`, and as a request does. */
export async function readDatabaseConnection(
  caller: VaultSession,
  mount: string,
  name: string,
  options: VaultRequestOptions = {},
): Promise<DatabaseConnectionConfig> {
  const path = `${mount}/config/${name}`;
  const reply = await caller.request('GET', path, undefined, options);
  if (isEngineNotMounted(reply)) throw engineNotMountedError(mount);
  if (reply.status === 404) {
    throw new QuorateError('server-error', `the server has no connection ${name} at ${mount}`, {
      hint: `List the connections with ${getVaultCliName()} list ${mount}/config, or select another mount with --mount.`,
    });
  }
  if (reply.status !== 200) throw databaseEngineError(`GET ${path}`, reply);
  const settings = getResponseData(reply);
  const details = (settings['connection_details'] ?? {}) as ResponseFields;
  const { username, username_template: template } = details;
  if (typeof username !== 'string' || username === '') {
    const { plugin_name: given } = settings;
    const plugin = typeof given === 'string' ? given : 'another plugin';
    throw new QuorateError('server-response', `the connection ${name} (${plugin}) has no username`, {
      hint: 'Use a connection that has a username and a password.',
    });
  }
  const roles = settings['allowed_roles'];
  return {
    mount,
    name,
    username,
    ...parseTargetOrUndefined(settings),
    allowedRoles: Array.isArray(roles) ? roles.map(String) : [],
    usernameTemplate: typeof template === 'string' && template !== '' ? template : undefined,
    settings,
  };
}

function parseTargetOrUndefined(
  settings: ResponseFields,
): DiscoveredDatabaseAddress | { readonly target: undefined; readonly authority: undefined } {
  try {
    return { target: parseConnectionSettings(settings), authority: readConnectionCa(settings) };
  } catch {
    return { target: undefined, authority: undefined };
  }
}

/**
 * The command that keeps passwords out of the log of PostgreSQL, which the server tells them in clear unless the connection
 * says otherwise (`log_statement`; observed with OpenBao 2.7.2). Undefined where there is nothing to do: other databases
 * leave them out by themselves.
 */
export function getEnableScramCommand({ mount, name, target, settings }: DatabaseConnectionConfig): string | undefined {
  const { password_authentication: how } = (settings['connection_details'] ?? {}) as ResponseFields;
  if (target?.engine !== 'postgresql' || how === 'scram-sha-256') return undefined;
  return `${getVaultCliName()} write ${mount}/config/${name} password_authentication=scram-sha-256`;
}

/** A role of the connection: the first that it names, else one that the server lists. Undefined where there is none to see. */
export async function findRoleForDatabaseConnection(
  caller: VaultSession,
  { mount, name, allowedRoles }: DatabaseConnectionConfig,
  signal: AbortSignal,
): Promise<string | undefined> {
  const named = allowedRoles.find((one) => !one.includes('*'));
  if (named !== undefined) return named;
  for (const role of getListKeys(await caller.request('LIST', `${mount}/roles`, undefined, { signal }))) {
    const reply = await caller.request('GET', `${mount}/roles/${role}`, undefined, { signal });
    if (getResponseData(reply)['db_name'] === name) return role;
  }
  return undefined;
}

/** `ok`: it has logged in afresh. `refused`: the database does not take its password (any more). */
export type ConnectionResetResult = 'ok' | 'refused';

/** What is written there has the peer that takes it log in to the database afresh. */
export const connectionResetPath = ({ mount, name }: Pick<DatabaseConnectionConfig, 'mount' | 'name'>): string =>
  `${mount}/reset/${name}`;

/**
 * Has the server drop the connections that it has open, and log in afresh with the password that it holds (OpenBao
 * 2.7.2 does so at once, and says what came of it).
 * @throws QuorateError `database-unreachable`: the server cannot reach the database, or it is not up; `denied`, `sealed`,
 *   and as a request does.
 */
export async function resetDatabaseConnection(
  caller: VaultSession,
  { mount, name }: Pick<DatabaseConnectionConfig, 'mount' | 'name'>,
  options: VaultRequestOptions = {},
): Promise<ConnectionResetResult> {
  const path = connectionResetPath({ mount, name });
  const reply = await caller.request('POST', path, {}, { ...options, repeatable: true });
  if (reply.status < 300) return 'ok';
  if (isDatabaseAuthFailure(reply)) return 'refused';
  if (reply.status === 403 || reply.status === 503) throw databaseEngineError(`POST ${path}`, reply);
  throw new QuorateError(
    'database-unreachable',
    `the server cannot reach the database of connection ${name}: ${reply.errors.join('; ')}`,
    { hint: 'Nothing was changed. Make the database reachable, then run the command again.' },
  );
}
