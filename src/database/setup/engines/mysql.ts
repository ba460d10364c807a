import { omitUndefined } from '../../../core/omit-undefined.ts';
import {
  type DatabaseSession,
  DEFAULT_DATABASE_PORTS,
  createIdentifierQuoter,
} from '../../drivers/driver-interface.ts';
import { MYSQL_DEFINER_OBJECT_TABLES, CURRENT_GRANTEE_SQL, readMysqlGrants } from '../../mysql-accounts.ts';
import {
  formatHostAndPort,
  quoteSqlLiteral,
  SOLE_SUPERUSER_MESSAGE,
  type DatabaseSetupEngine,
  type RoleSqlStatements,
  superuserWarning,
  unsuitableDatabaseAccountError,
} from '../engine-interface.ts';
import type { DatabaseSetup, DatabaseSetupConnection, DatabaseSetupRole } from '../schema.ts';

export const mysqlSetupEngine: DatabaseSetupEngine = {
  protocol: 'mysql',
  statementsOf,
  connectionData,
  usernameTemplate,
  accountSql,
  checkAccount,
};

const PRIVILEGES: Readonly<Record<DatabaseSetupRole['template'], readonly string[]>> = {
  'read-only': ['SELECT', 'SHOW VIEW'],
  'read-write': ['SELECT', 'SHOW VIEW', 'INSERT', 'UPDATE', 'DELETE', 'EXECUTE', 'CREATE TEMPORARY TABLES'],
  'migration': [
    ...['SELECT', 'SHOW VIEW', 'INSERT', 'UPDATE', 'DELETE', 'EXECUTE', 'CREATE TEMPORARY TABLES', 'LOCK TABLES'],
    ...['CREATE', 'ALTER', 'DROP', 'INDEX', 'REFERENCES', 'CREATE VIEW', 'TRIGGER'],
    ...['CREATE ROUTINE', 'ALTER ROUTINE', 'EVENT'],
  ],
};

/**
 * Returns a role's statements. Neither MySQL nor MariaDB has VALID UNTIL. Only MariaDB can kill all of an account's
 * sessions in one statement.
 */
function statementsOf(role: DatabaseSetupRole, { engine, tls, database }: DatabaseSetupConnection): RoleSqlStatements {
  const user = "'{{name}}'@'%'";
  const privileges = PRIVILEGES[role.template].join(', ');
  return {
    creation_statements: [
      `CREATE USER ${user} IDENTIFIED BY '{{password}}'${tls === 'disable' ? '' : ' REQUIRE SSL'};`,
      `GRANT ${privileges} ON ${quoteGrantDatabase(database)}.* TO ${user};`,
    ],
    revocation_statements: [
      `ALTER USER IF EXISTS ${user} ACCOUNT LOCK;`,
      ...(engine === 'mariadb' ? [`KILL HARD CONNECTION USER ${user};`] : KILL_SESSIONS_SQL),
      ...dropUnlessDefiner(database, engine),
    ],
  };
}

/**
 * The number of sessions that one revocation attempt kills. MySQL kills them one by one, and has no loops outside
 * routines. If more remain, the user stays locked and the next attempt continues. Accounts from earlier setups may not
 * kill sessions, and drop the user anyway. `@kill` holds the statement that kills the next session, or a no-op.
 */
const MAX_KILLS_PER_ATTEMPT = 16;
const KILL_SESSIONS_SQL: readonly string[] = [
  `SET @ends = EXISTS (SELECT 1 FROM information_schema.user_privileges
    WHERE privilege_type IN ('CONNECTION_ADMIN', 'SUPER') AND grantee = ${CURRENT_GRANTEE_SQL});`,
  `PREPARE next FROM 'SELECT IFNULL(CONCAT(''KILL '', MIN(id)), ''DO 0'') INTO @kill FROM information_schema.processlist
    WHERE @ends AND user = ''{{name}}'' AND command <> ''Killed''';`,
  `${'EXECUTE next; PREPARE last FROM @kill; EXECUTE last; '.repeat(MAX_KILLS_PER_ATTEMPT)}EXECUTE next;`,
  'DEALLOCATE PREPARE next;',
];

/**
 * Returns statements that drop the user unless it is a definer. Views, triggers, routines and events run with their
 * definer's privileges and fail once it is dropped: an application could no longer write to a table with such a
 * trigger. MySQL refuses the drop, which would leave the lease stuck. A definer therefore stays, locked, which does not
 * affect its objects. The plugin splits statements at semicolons, so an IF block is not possible.
 */
function dropUnlessDefiner(database: string, engine: DatabaseSetupConnection['engine']): readonly string[] {
  const definerChecks = Object.entries(MYSQL_DEFINER_OBJECT_TABLES).map(
    ([table, schema]) =>
      `EXISTS (SELECT 1 FROM information_schema.${table} WHERE ${schema} = ${quoteSqlLiteral(database)} AND definer = '{{name}}@%')`,
  );
  const dropStatement = `IF(${definerChecks.join(' OR ')}, 'DO 0', 'DROP USER IF EXISTS ''{{name}}''@''%''')`;
  return [
    // If sessions remain, KILL 0 fails because no session has that ID, and Vault retries.
    `SET @last = ${engine === 'mariadb' ? dropStatement : `IF(@kill <> 'DO 0', 'KILL 0', ${dropStatement})`};`,
    'PREPARE last FROM @last;',
    'EXECUTE last;',
    'DEALLOCATE PREPARE last;',
  ];
}

/** Quotes a database name for a GRANT, and escapes the wildcards `_` and `%` so that it matches no other database. */
function quoteGrantDatabase(name: string): string {
  return createIdentifierQuoter('mysql')(name.replaceAll(/[_%]/g, '\\$&'));
}

/**
 * Returns the plugin's settings. If given a CA certificate, the plugin needs a URL without a TLS mode (OpenBao 2.7.2).
 */
function connectionData(
  connection: DatabaseSetupConnection,
  ca: string | undefined,
): Readonly<Record<string, unknown>> {
  const { database, tls } = connection;
  // Go's driver decodes the name only since 1.8, so encode only the characters that would break parsing.
  const path = database.replaceAll(/[%/?]/g, encodeURIComponent);
  const address = `{{username}}:{{password}}@tcp(${formatHostAndPort(connection, DEFAULT_DATABASE_PORTS.mysql)})/${path}`;
  const mode = { 'disable': 'false', 'require': 'skip-verify', 'verify-ca': 'true', 'verify-full': 'true' }[tls];
  return {
    plugin_name: 'mysql-database-plugin',
    connection_url: tls === 'verify-full' && ca !== undefined ? address : `${address}?tls=${mode}`,
    ...omitUndefined({ tls_ca: ca }),
  };
}

/** Returns a shorter template, because MySQL limits user names to 32 characters. */
function usernameTemplate({ name }: DatabaseSetupConnection): string {
  return `{{printf "%s-%s-%s" "${name.slice(0, 9)}" (random 10 | lowercase) (unix_time)}}`;
}

function accountSql({ connection, roles }: DatabaseSetup): string {
  const { admin, database, engine, tls } = connection;
  const privileges = [...new Set(roles.flatMap(({ template }) => PRIVILEGES[template]))];
  const lines = [
    `-- Run as a database administrator. Replace the dots with the long random password from ${connection['admin-password-file']}.`,
    `CREATE USER '${admin}'@'%' IDENTIFIED BY '...'${tls === 'disable' ? '' : ' REQUIRE SSL'};`,
    `GRANT CREATE USER, PROCESS${engine === 'mariadb' ? ', CONNECTION ADMIN' : ''} ON *.* TO '${admin}'@'%';`,
    ...(engine === 'mariadb' ? [] : [`GRANT CONNECTION_ADMIN ON *.* TO '${admin}'@'%';`]),
    `GRANT ${privileges.join(', ')} ON ${quoteGrantDatabase(database)}.* TO '${admin}'@'%' WITH GRANT OPTION;`,
  ];
  return `${lines.join('\n')}\n`;
}

async function checkAccount(session: DatabaseSession, { connection }: DatabaseSetup): Promise<readonly string[]> {
  const { admin, engine } = connection;
  const { name, own, supers } = await readMysqlGrants(session);
  if (own.has('SUPER') && own.has('CREATE USER')) {
    if ([...supers].every((one) => one === name)) throw unsuitableDatabaseAccountError(admin, SOLE_SUPERUSER_MESSAGE);
    return [superuserWarning(admin)];
  }
  if (!own.has('CREATE USER')) throw unsuitableDatabaseAccountError(admin, 'may not create users (CREATE USER)');
  if (engine === 'mariadb' && !own.has('CONNECTION ADMIN'))
    throw unsuitableDatabaseAccountError(admin, "may not terminate other users' sessions (CONNECTION ADMIN)");
  if (engine === 'mysql' && !own.has('CONNECTION_ADMIN')) return [OPEN_SESSIONS_WARNING];
  return [];
}

/** Applies to accounts created with the SQL from earlier quorate versions. */
const OPEN_SESSIONS_WARNING =
  'Sessions stay open after their user is revoked: the account needs CONNECTION_ADMIN to terminate them. See --account-sql.';
