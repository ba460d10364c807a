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
  readonly caller: VaultSession;
  readonly mount: string;
  readonly role: string;
  readonly databases: DatabaseConnector;
  readonly target: (connection: DatabaseConnectionConfig) => Promise<DatabaseAddress>;
  readonly expectation: DatabaseRoleTemplateName | undefined;
  /** Seconds. */
  readonly jobLength: number | undefined;
  /** Those that the setup describes for the role. */
  readonly logins: readonly TokenLifetime[];
  /** An administrator's session, to see the users where a role cannot (MySQL). */
  readonly admin: ((target: DatabaseAddress) => Promise<DatabaseSession>) | undefined;
  readonly signal: AbortSignal;
}

/** Milliseconds for all tries to revoke a credential that was made for the test. */
export const TEST_REVOKE_TIMEOUT_MS = 15_000;

export interface DatabaseDoctorCheckContext {
  /** Of the credential that is examined. */
  readonly session: DatabaseSession;
  /** Its login in another database of the server. */
  readonly openOther: (database: string) => Promise<DatabaseSession>;
  /** An administrator's, where one was named, who sees more. */
  readonly admin: DatabaseSession | undefined;
  /** Whether users are not dropped while something needs them as definer (MariaDB and MySQL). */
  readonly keepsDefiners: boolean;
  /** Whether it makes tables for others. */
  readonly migrates: boolean;
  /** How the connection names its users. */
  readonly pattern: UsernamePattern | undefined;
}

/** By what each one looks at, for a warning where the database does not allow it. */
export type NamedDatabaseChecks = Readonly<Record<string, () => Promise<readonly Finding[]>>>;

interface ServerRole extends RoleTtls {
  readonly connection: string;
  readonly creation: readonly string[];
  readonly revocation: readonly string[];
}

/** @throws QuorateError `denied`, `server-error` (no such role), and as a request does. */
export async function readDatabaseRole(
  caller: VaultSession,
  mount: string,
  role: string,
  signal: AbortSignal,
): Promise<ServerRole> {
  const path = `${mount}/roles/${role}`;
  const reply = await caller.request('GET', path, undefined, { signal });
  if (reply.status === 404) throw await diagnoseMissingRole(caller, { mount, role }, reply, signal);
  if (reply.status !== 200) throw databaseEngineError(`GET ${path}`, reply);
  const data = getResponseData(reply);
  const statements = (name: string): readonly string[] => (Array.isArray(data[name]) ? data[name].map(String) : []);
  return {
    connection: String(data['db_name']),
    defaultTtl: Number(data['default_ttl'] ?? 0),
    maxTtl: Number(data['max_ttl'] ?? 0),
    creation: statements('creation_statements'),
    revocation: statements('revocation_statements'),
  };
}

/** A role's credential, logged in, with what it turned out to be able to do. */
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

/** @param ids of sessions whose user was dropped: neither PostgreSQL nor MySQL ends them by that. */
export function reportOpenSessionsOfDeletedUsers(ids: readonly string[], fix: string): readonly Finding[] {
  if (ids.length === 0) return [];
  const text = formatCount(ids.length, 'session of a dropped user is', 'sessions of dropped users are');
  return [errorFinding('dropped-user-session', `${text} still open (${ids.join(', ')})`, fix)];
}
