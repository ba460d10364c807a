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
  ONLY_SUPERUSER_MESSAGE,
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

/** Neither has VALID UNTIL; MariaDB has a statement that ends an account's sessions. */
function statementsOf(role: DatabaseSetupRole, { engine, tls, database }: DatabaseSetupConnection): RoleSqlStatements {
  const user = "'{{name}}'@'%'";
  const rights = PRIVILEGES[role.template].join(', ');
  return {
    creation_statements: [
      `CREATE USER ${user} IDENTIFIED BY '{{password}}'${tls === 'disable' ? '' : ' REQUIRE SSL'};`,
      `GRANT ${rights} ON ${onlyDatabase(database)}.* TO ${user};`,
    ],
    revocation_statements: [
      `ALTER USER IF EXISTS ${user} ACCOUNT LOCK;`,
      ...(engine === 'mariadb' ? [`KILL HARD CONNECTION USER ${user};`] : END_SESSIONS),
      ...dropUnlessDefiner(database, engine),
    ],
  };
}

/**
 * MySQL ends sessions one by one, and outside of routines there is no loop: so many at a time. Where more are left, the
 * user stays locked, and the next try ends others. Accounts of earlier setups may end none, and drop the user all the
 * same. `@kill` is what ends the next one, or nothing.
 */
const MAX_KILLS_PER_ATTEMPT = 16;
const END_SESSIONS: readonly string[] = [
  `SET @ends = EXISTS (SELECT 1 FROM information_schema.user_privileges
    WHERE privilege_type IN ('CONNECTION_ADMIN', 'SUPER') AND grantee = ${CURRENT_GRANTEE_SQL});`,
  `PREPARE next FROM 'SELECT IFNULL(CONCAT(''KILL '', MIN(id)), ''DO 0'') INTO @kill FROM information_schema.processlist
    WHERE @ends AND user = ''{{name}}'' AND command <> ''Killed''';`,
  `${'EXECUTE next; PREPARE last FROM @kill; EXECUTE last; '.repeat(MAX_KILLS_PER_ATTEMPT)}EXECUTE next;`,
  'DEALLOCATE PREPARE next;',
];

/**
 * Views, triggers, routines and events run with the rights of who made them, and fail once that user is gone: an
 * application can then no longer write to a table with such a trigger. MySQL refuses to drop the user, and the lease
 * would be stuck. So it stays while something names it, locked, which does not disturb what it made. The plugin splits
 * statements at semicolons, so there is no IF.
 */
function dropUnlessDefiner(database: string, engine: DatabaseSetupConnection['engine']): readonly string[] {
  const uses = Object.entries(MYSQL_DEFINER_OBJECT_TABLES).map(
    ([table, schema]) =>
      `EXISTS (SELECT 1 FROM information_schema.${table} WHERE ${schema} = ${quoteSqlLiteral(database)} AND definer = '{{name}}@%')`,
  );
  const last = `IF(${uses.join(' OR ')}, 'DO 0', 'DROP USER IF EXISTS ''{{name}}''@''%''')`;
  return [
    // No session has the number 0: that fails, and the server tries again.
    `SET @last = ${engine === 'mariadb' ? last : `IF(@kill <> 'DO 0', 'KILL 0', ${last})`};`,
    'PREPARE last FROM @last;',
    'EXECUTE last;',
    'DEALLOCATE PREPARE last;',
  ];
}

/** A database in a GRANT, where `_` and `%` stand for any characters, in the name of any database. */
function onlyDatabase(name: string): string {
  return createIdentifierQuoter('mysql')(name.replaceAll(/[_%]/g, '\\$&'));
}

/** The plugin takes the text of an authority, and then wants no TLS mode in the address (OpenBao 2.7.2). */
function connectionData(
  connection: DatabaseSetupConnection,
  ca: string | undefined,
): Readonly<Record<string, unknown>> {
  const { database, tls } = connection;
  // Go's driver decodes the name from 1.8 on, and before takes it as it stands: only what would end it is encoded.
  const path = database.replaceAll(/[%/?]/g, encodeURIComponent);
  const address = `{{username}}:{{password}}@tcp(${formatHostAndPort(connection, DEFAULT_DATABASE_PORTS.mysql)})/${path}`;
  const mode = { 'disable': 'false', 'require': 'skip-verify', 'verify-ca': 'true', 'verify-full': 'true' }[tls];
  return {
    plugin_name: 'mysql-database-plugin',
    connection_url: tls === 'verify-full' && ca !== undefined ? address : `${address}?tls=${mode}`,
    ...omitUndefined({ tls_ca: ca }),
  };
}

/** MySQL cuts names at 32 characters. */
function usernameTemplate({ name }: DatabaseSetupConnection): string {
  return `{{printf "%s-%s-%s" "${name.slice(0, 9)}" (random 10 | lowercase) (unix_time)}}`;
}

function accountSql({ connection, roles }: DatabaseSetup): string {
  const { admin, database, engine, tls } = connection;
  const rights = [...new Set(roles.flatMap(({ template }) => PRIVILEGES[template]))];
  const lines = [
    `-- Run as a database administrator. Replace the dots with the long random password from ${connection['admin-password-file']}.`,
    `CREATE USER '${admin}'@'%' IDENTIFIED BY '...'${tls === 'disable' ? '' : ' REQUIRE SSL'};`,
    `GRANT CREATE USER, PROCESS${engine === 'mariadb' ? ', CONNECTION ADMIN' : ''} ON *.* TO '${admin}'@'%';`,
    ...(engine === 'mariadb' ? [] : [`GRANT CONNECTION_ADMIN ON *.* TO '${admin}'@'%';`]),
    `GRANT ${rights.join(', ')} ON ${onlyDatabase(database)}.* TO '${admin}'@'%' WITH GRANT OPTION;`,
  ];
  return `${lines.join('\n')}\n`;
}

async function checkAccount(database: DatabaseSession, { connection }: DatabaseSetup): Promise<readonly string[]> {
  const { admin, engine } = connection;
  const { name, own, supers } = await readMysqlGrants(database);
  if (own.has('SUPER') && own.has('CREATE USER')) {
    if ([...supers].every((one) => one === name)) throw unsuitableDatabaseAccountError(admin, ONLY_SUPERUSER_MESSAGE);
    return [superuserWarning(admin)];
  }
  if (!own.has('CREATE USER')) throw unsuitableDatabaseAccountError(admin, 'may not create users (CREATE USER)');
  if (engine === 'mariadb' && !own.has('CONNECTION ADMIN'))
    throw unsuitableDatabaseAccountError(admin, "may not terminate other users' sessions (CONNECTION ADMIN)");
  if (engine === 'mysql' && !own.has('CONNECTION_ADMIN')) return [SESSIONS_STAY];
  return [];
}

/** So it was with accounts that earlier versions described. */
const SESSIONS_STAY =
  'Sessions stay open after their user is revoked: the account needs CONNECTION_ADMIN to terminate them. See --account-sql.';
