import type { DatabaseSession, DatabaseEngine } from '../drivers/driver-interface.ts';
import { QuorateError } from '../../core/errors.ts';
import type { DatabaseSetup, DatabaseSetupConnection, DatabaseSetupRole } from './schema.ts';

/** The database-specific part of a setup. Each has a file in `engines/`, and is selected in `select-engine.ts`. */
export interface DatabaseSetupEngine {
  /** The protocol with which this machine logs in. */
  readonly protocol: DatabaseEngine;
  /** Returns the statements that create and revoke a user of the role. */
  statementsOf(role: DatabaseSetupRole, connection: DatabaseSetupConnection): RoleSqlStatements;
  /**
   * Returns the plugin's settings besides the account and roles: the plugin name, the address and TLS.
   * @param ca the contents of the setup's CA file.
   */
  connectionData(connection: DatabaseSetupConnection, ca: string | undefined): Readonly<Record<string, unknown>>;
  /**
   * Returns a template for user names that identify their connection, so that another Vault server's users on the same
   * database are not mistaken for this one's. Names end in the creation time. Undefined if the plugin chooses the
   * names.
   */
  usernameTemplate(connection: DatabaseSetupConnection): string | undefined;
  /** Returns the SQL or other commands that a database administrator runs once, to create Vault's dedicated account. */
  accountSql(setup: DatabaseSetup): string;
  /**
   * Checks that the connection's account has the privileges that the statements need, and is not the only superuser,
   * whose failed password rotation would lock out all administrators.
   * @param database a session of that account.
   * @returns warnings.
   * @throws QuorateError `database-account-unfit`; as `DatabaseSession.query`.
   */
  checkAccount(database: DatabaseSession, setup: DatabaseSetup): Promise<readonly string[]>;
}

export interface RoleSqlStatements {
  readonly creation_statements: readonly string[];
  readonly revocation_statements: readonly string[];
}

const ACCOUNT_SQL_HINT =
  'Run quorate db setup FILE --account-sql for the statements that create a dedicated account with the required privileges.';

export function unsuitableDatabaseAccountError(admin: string, problem: string): QuorateError {
  return new QuorateError('database-account-unfit', `${admin} ${problem}`, { hint: ACCOUNT_SQL_HINT });
}

export const SOLE_SUPERUSER_MESSAGE = 'is the only superuser of this database server, and must not be used';

export const superuserWarning = (admin: string): string =>
  `${admin} is a superuser. Use a dedicated account with fewer privileges: see --account-sql.`;

/** Quotes a SQL string literal. The setup schema rejects backslashes. */
export const quoteSqlLiteral = (text: string): string => `'${text.replaceAll("'", "''")}'`;

/** Formats `HOST:PORT`, with an IPv6 address in brackets. */
export const formatHostAndPort = ({ host, port }: DatabaseSetupConnection, defaultPort: number): string =>
  `${host.includes(':') ? `[${host}]` : host}:${port ?? defaultPort}`;

/** Builds the `usernameTemplate` for databases that allow names of at least 63 characters, PostgreSQL's limit. */
export const buildDefaultUsernameTemplate = ({ name }: DatabaseSetupConnection): string =>
  `{{printf "%s-%s-%s-%s" "${name.slice(0, 18)}" (.RoleName | truncate 18) (random 12 | lowercase) (unix_time)}}`;
