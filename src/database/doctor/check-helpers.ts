import { errorFinding, type Finding, warningFinding } from '../../core/diagnostic-finding.ts';
import { formatCount } from '../../core/text-layout.ts';
import type { DatabaseConnector, DatabaseSession, DatabaseAddress } from '../drivers/driver-interface.ts';
import { type VaultSession, databaseEngineError } from '../vault-session.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import type { DatabaseConnectionConfig } from '../connection.ts';
import { diagnoseMissingRole } from '../diagnose-credential-failure.ts';
import type { TokenLifetime, RoleTtls } from './ttl-checks.ts';
import type { DatabaseRoleTemplateName, SqlPrivileges } from './privileges.ts';
import type { UsernamePattern } from './orphaned-users.ts';
import type { DatabaseCredential } from '../lease.ts';

export interface DatabaseDoctorRequest {
  readonly vault: VaultSession;
  readonly mount: string;
  readonly role: string;
  readonly databases: DatabaseConnector;
  readonly target: (connection: DatabaseConnectionConfig) => Promise<DatabaseAddress>;
  readonly expectation: DatabaseRoleTemplateName | undefined;
  /** A job's typical duration, in seconds. */
  readonly jobLengthSeconds: number | undefined;
  /** The token lifetimes of the auth roles that the setup file defines for this role. */
  readonly logins: readonly TokenLifetime[];
  /** Opens an administrator's session, to list users where a dynamic user cannot (MySQL). */
  readonly admin: ((target: DatabaseAddress) => Promise<DatabaseSession>) | undefined;
  readonly signal: AbortSignal;
}

/** The total timeout for revoking a test credential. */
export const TEST_REVOKE_TIMEOUT_MS = 15_000;

export interface DatabaseDoctorCheckContext {
  /** The session of the credential under test. */
  readonly session: DatabaseSession;
  /** Logs in with the same credential to another database on the database server. */
  readonly openOther: (database: string) => Promise<DatabaseSession>;
  /** The session of the administrator, if one was named, who can see more. */
  readonly admin: DatabaseSession | undefined;
  /** Whether revocation keeps users that are the definer of an object (MariaDB and MySQL). */
  readonly keepsDefiners: boolean;
  /** Whether the role is a migration role, which creates tables for other roles. */
  readonly migrates: boolean;
  /** The pattern of the connection's user names. */
  readonly pattern: UsernamePattern | undefined;
}

/** Checks, keyed by their subject. The key appears in the warning if the database does not allow the check. */
export type NamedDatabaseChecks = Readonly<Record<string, () => Promise<readonly Finding[]>>>;

interface ServerRole extends RoleTtls {
  readonly connection: string;
  readonly creation: readonly string[];
  readonly revocation: readonly string[];
}

/**
 * Reads a role.
 * @throws QuorateError `denied`, `server-error` (no such role), or a request's error.
 */
export async function readDatabaseRole(
  session: VaultSession,
  mount: string,
  role: string,
  signal: AbortSignal,
): Promise<ServerRole> {
  const path = `${mount}/roles/${role}`;
  const response = await session.request('GET', path, undefined, { signal });
  if (response.status === 404) throw await diagnoseMissingRole(session, { mount, role }, response, signal);
  if (response.status !== 200) throw databaseEngineError(`GET ${path}`, response);
  const data = getResponseData(response);
  const statements = (name: string): readonly string[] => (Array.isArray(data[name]) ? data[name].map(String) : []);
  return {
    connection: String(data['db_name']),
    defaultTtlSeconds: Number(data['default_ttl'] ?? 0),
    maxTtlSeconds: Number(data['max_ttl'] ?? 0),
    creation: statements('creation_statements'),
    revocation: statements('revocation_statements'),
  };
}

/** A test credential with its open session and its probed privileges. */
export interface LoggedInTestUser {
  readonly live: ServerRole;
  readonly target: DatabaseAddress;
  readonly credential: DatabaseCredential;
  readonly session: DatabaseSession;
  readonly rights: SqlPrivileges;
}

export const undroppedTestObjectWarning = (kind: string, name: string): Finding =>
  warningFinding(
    'probe',
    `the empty ${kind} ${name} was created for this check, and could not be dropped`,
    `DROP ${kind.toUpperCase()} ${name}`,
  );

/** @param ids the IDs of sessions whose user was dropped. Neither PostgreSQL nor MySQL terminates them on a drop. */
export function reportOpenSessionsOfDeletedUsers(ids: readonly string[], fix: string): readonly Finding[] {
  if (ids.length === 0) return [];
  const text = formatCount(ids.length, 'session of a dropped user is', 'sessions of dropped users are');
  return [errorFinding('dropped-user-session', `${text} still open (${ids.join(', ')})`, fix)];
}
