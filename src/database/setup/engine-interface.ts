import type { DatabaseSession, DatabaseEngine } from '../drivers/driver-interface.ts';
import { QuorateError } from '../../core/errors.ts';
import type { DatabaseSetup, DatabaseSetupConnection, DatabaseSetupRole } from './schema.ts';

/** What a setup has to know of a kind of database; one file for each in `engines/`, chosen in `select-engine.ts`. */
export interface DatabaseSetupEngine {
  /** The protocol that this machine logs in by. */
  readonly protocol: DatabaseEngine;
  /** What makes and removes a user of the role. */
  statementsOf(role: DatabaseSetupRole, connection: DatabaseSetupConnection): RoleSqlStatements;
  /**
   * What the server's plugin for this database takes, besides account and roles: its name, the address, TLS.
   * @param ca the text of the authority in the file.
   */
  connectionData(connection: DatabaseSetupConnection, ca: string | undefined): Readonly<Record<string, unknown>>;
  /**
   * Names that tell which connection made a user: another server's users on the same database must not be taken for
   * ours. The last part is when it was made. Undefined where the server's plugin has names of its own.
   */
  usernameTemplate(connection: DatabaseSetupConnection): string | undefined;
  /**
   * What a database's own administrator runs once, so that the setup has an account of its own to work with. SQL, or
   * whatever else the database is told things by.
   */
  accountSql(setup: DatabaseSetup): string;
  /**
   * Whether the account that the connection would use is one to use: not the only superuser (a rotation of its password
   * that goes wrong would lock everybody out), and with the rights that the statements need.
   * @param database a session of that account.
   * @returns warnings.
   * @throws QuorateError `database-account-unfit`; what the database's queries throw.
   */
  checkAccount(database: DatabaseSession, setup: DatabaseSetup): Promise<readonly string[]>;
}

export interface RoleSqlStatements {
  readonly creation_statements: readonly string[];
  readonly revocation_statements: readonly string[];
}

const HINT =
  'Run quorate db setup FILE --account-sql for the statements that create a dedicated account with the required privileges.';

export function unsuitableDatabaseAccountError(admin: string, what: string): QuorateError {
  return new QuorateError('database-account-unfit', `${admin} ${what}`, { hint: HINT });
}

export const ONLY_SUPERUSER_MESSAGE = 'is the only superuser of this database server, and must not be used';

export const superuserWarning = (admin: string): string =>
  `${admin} is a superuser. Use a dedicated account with fewer privileges: see --account-sql.`;

/** A text in SQL; the setup lets no backslash in. */
export const quoteSqlLiteral = (text: string): string => `'${text.replaceAll("'", "''")}'`;

/** `HOST:PORT` of an address; IPv6 in brackets. */
export const formatHostAndPort = ({ host, port }: DatabaseSetupConnection, standard: number): string =>
  `${host.includes(':') ? `[${host}]` : host}:${port ?? standard}`;

/** A `usernameTemplate` for databases that take at least the 63 characters of PostgreSQL. */
export const buildLongDatabaseUsernameTemplate = ({ name }: DatabaseSetupConnection): string =>
  `{{printf "%s-%s-%s-%s" "${name.slice(0, 18)}" (.RoleName | truncate 18) (random 12 | lowercase) (unix_time)}}`;
