import type { DatabaseAddress } from './drivers/driver-interface.ts';
import { QuorateError } from '../core/errors.ts';
import type { VaultRequestOptions } from '../vault/cluster/peer.ts';
import { isDatabaseAuthFailure } from './classify-errors.ts';
import { type VaultSession, databaseEngineError } from './vault-session.ts';
import { getListKeys, type ResponseFields, getResponseData } from '../vault/responses/parse.ts';
import { getVaultCliName } from '../vault/cluster/detect-vault-or-bao-cli.ts';
import { isEngineNotMounted, engineNotMountedError } from './diagnose-credential-failure.ts';
import { readConnectionCa, type DiscoveredDatabaseAddress, parseConnectionSettings } from './database-address.ts';

/** A connection of the database secrets engine, as read from `MOUNT/config/NAME`. */
export interface DatabaseConnectionConfig {
  readonly mount: string;
  readonly name: string;
  /** The database account that Vault logs in with. */
  readonly username: string;
  /** The address at which Vault reaches the database, or undefined if `parseConnectionSettings` rejects it. */
  readonly target: DatabaseAddress | undefined;
  /** The PEM CA certificate with which Vault verifies the database, if Vault returns it. */
  readonly authority: string | undefined;
  readonly allowedRoles: readonly string[];
  /** The username template, or undefined for the plugin's default. */
  readonly usernameTemplate: string | undefined;
  /** All settings that Vault returns, for comparison. They never include the password. */
  readonly settings: Readonly<Record<string, unknown>>;
}

/**
 * Reads a connection.
 * @throws QuorateError `denied`, `server-error` (no such connection), `server-response`, or a request's error.
 */
export async function readDatabaseConnection(
  session: VaultSession,
  mount: string,
  name: string,
  options: VaultRequestOptions = {},
): Promise<DatabaseConnectionConfig> {
  const path = `${mount}/config/${name}`;
  const response = await session.request('GET', path, undefined, options);
  if (isEngineNotMounted(response)) throw engineNotMountedError(mount);
  if (response.status === 404) {
    throw new QuorateError('server-error', `the server has no connection ${name} at ${mount}`, {
      hint: `List the connections with ${getVaultCliName()} list ${mount}/config, or select another mount with --mount.`,
    });
  }
  if (response.status !== 200) throw databaseEngineError(`GET ${path}`, response);
  const settings = getResponseData(response);
  const details = (settings['connection_details'] ?? {}) as ResponseFields;
  const { username, username_template: template } = details;
  if (typeof username !== 'string' || username === '') {
    const { plugin_name: pluginName } = settings;
    const plugin = typeof pluginName === 'string' ? pluginName : 'another plugin';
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
 * Returns the command that keeps passwords out of PostgreSQL's log. By default Vault sends them in plaintext, and
 * `log_statement` logs them (observed with OpenBao 2.7.2). Returns undefined if SCRAM is already enabled, and for other
 * databases, which redact passwords themselves.
 */
export function getEnableScramCommand({ mount, name, target, settings }: DatabaseConnectionConfig): string | undefined {
  const { password_authentication: passwordAuthentication } = (settings['connection_details'] ?? {}) as ResponseFields;
  if (target?.engine !== 'postgresql' || passwordAuthentication === 'scram-sha-256') return undefined;
  return `${getVaultCliName()} write ${mount}/config/${name} password_authentication=scram-sha-256`;
}

/**
 * Reports whether a role issues its credentials through the connection, or undefined if that is unknown. The admin
 * policy may not read roles, so the connection's allowed roles decide then, unless only a wildcard matches.
 */
export async function isRoleOfDatabaseConnection(
  session: VaultSession,
  { mount, name, allowedRoles }: DatabaseConnectionConfig,
  role: string,
  signal: AbortSignal,
): Promise<boolean | undefined> {
  const response = await session.request('GET', `${mount}/roles/${role}`, undefined, { signal });
  if (response.status === 200) return getResponseData(response)['db_name'] === name;
  if (allowedRoles.includes(role)) return true;
  const mayMatch = (pattern: string): boolean => {
    const parts = pattern.split('*');
    return parts.length > 1 && role.startsWith(parts[0] ?? '') && role.endsWith(parts.at(-1) ?? '');
  };
  return allowedRoles.some(mayMatch) ? undefined : false;
}

/**
 * Returns a role of the connection: the first allowed role without a wildcard that does not belong to another
 * connection, or else one that the server lists. Returns undefined if none is visible.
 */
export async function findRoleForDatabaseConnection(
  session: VaultSession,
  connection: DatabaseConnectionConfig,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { mount, name, allowedRoles } = connection;
  for (const role of allowedRoles.filter((one) => !one.includes('*'))) {
    if ((await isRoleOfDatabaseConnection(session, connection, role, signal)) === true) return role;
  }
  for (const role of getListKeys(await session.request('LIST', `${mount}/roles`, undefined, { signal }))) {
    const response = await session.request('GET', `${mount}/roles/${role}`, undefined, { signal });
    if (getResponseData(response)['db_name'] === name) return role;
  }
  return undefined;
}

/** `ok`: Vault logged in again. `refused`: the database rejects Vault's password. */
export type ConnectionResetResult = 'ok' | 'refused';

/** Returns the path that makes the peer handling a write to it log in to the database again. */
export const connectionResetPath = ({ mount, name }: Pick<DatabaseConnectionConfig, 'mount' | 'name'>): string =>
  `${mount}/reset/${name}`;

/**
 * Makes Vault close its database connections and log in again with its stored password. OpenBao 2.7.2 does so
 * immediately, and reports the result.
 * @throws QuorateError `database-unreachable` if Vault cannot reach the database or it is down; `denied`, `sealed`, or
 * a request's error.
 */
export async function resetDatabaseConnection(
  session: VaultSession,
  { mount, name }: Pick<DatabaseConnectionConfig, 'mount' | 'name'>,
  options: VaultRequestOptions = {},
): Promise<ConnectionResetResult> {
  const path = connectionResetPath({ mount, name });
  const response = await session.request('POST', path, {}, { ...options, repeatable: true });
  if (response.status < 300) return 'ok';
  if (isDatabaseAuthFailure(response)) return 'refused';
  if (response.status === 403 || response.status === 503) throw databaseEngineError(`POST ${path}`, response);
  throw new QuorateError(
    'database-unreachable',
    `the server cannot reach the database of connection ${name}: ${response.errors.join('; ')}`,
    { hint: 'Nothing was changed. Make the database reachable, then run the command again.' },
  );
}
