import { omitUndefined } from '../../../core/omit-undefined.ts';
import {
  type DatabaseSession,
  DEFAULT_DATABASE_PORTS,
  createIdentifierQuoter,
} from '../../drivers/driver-interface.ts';
import { percentEncode } from '../../output/credential-fields.ts';
import {
  formatHostAndPort,
  quoteSqlLiteral,
  buildDefaultUsernameTemplate,
  SOLE_SUPERUSER_MESSAGE,
  type DatabaseSetupEngine,
  type RoleSqlStatements,
  superuserWarning,
  unsuitableDatabaseAccountError,
} from '../engine-interface.ts';
import type { DatabaseSetup, DatabaseSetupConnection, DatabaseSetupRole } from '../schema.ts';

const quote = createIdentifierQuoter('postgresql');

export const postgresqlSetupEngine: DatabaseSetupEngine = {
  protocol: 'postgresql',
  statementsOf,
  connectionData,
  usernameTemplate: buildDefaultUsernameTemplate,
  accountSql,
  checkAccount,
};

/** Returns the group that a role inherits its privileges from. By default it is named after the database. */
function getRoleGroup(role: DatabaseSetupRole, { database }: DatabaseSetupConnection): string {
  const suffix = { 'read-only': 'read', 'read-write': 'write', 'migration': 'owner' }[role.template];
  return role.group ?? `${database}_${suffix}`;
}

/**
 * Returns a role's statements. Privileges come from a group, so that the admin account needs none itself. VALID UNTIL
 * expires the password even if Vault is sealed or the revocation fails. A migration user acts as its group from the
 * start, so its objects belong to the group and outlive the user. Objects that it creates as itself are reassigned on
 * revocation, which requires membership in both roles.
 */
function statementsOf(role: DatabaseSetupRole, connection: DatabaseSetupConnection): RoleSqlStatements {
  const group = getRoleGroup(role, connection);
  const creation = [
    `CREATE ROLE "{{name}}" WITH LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}' IN ROLE ${quote(group)};`,
    'GRANT "{{name}}" TO CURRENT_USER;',
    ...(role.template === 'migration' ? [`ALTER ROLE "{{name}}" SET role TO ${quoteSqlLiteral(group)};`] : []),
  ];
  return {
    creation_statements: creation,
    revocation_statements: buildRevocationStatements(role.template === 'migration' ? group : connection.admin),
  };
}

/**
 * Returns the revocation statements. PostgreSQL keeps a dropped role's sessions open (observed on 15), so they must be
 * terminated, and new logins blocked meanwhile. Vault runs all statements in one transaction, and NOLOGIN takes effect
 * only once committed, hence the COMMIT. The statements must be repeatable after any partial run: one that fails for a
 * missing role would keep the lease forever.
 *
 * A login that authenticated before NOLOGIN appears in pg_stat_activity only once it completes, which its client can
 * delay (`post_auth_delay`). Until then it is visible only as a process with a transaction. Such processes are
 * terminated while acting as the role, which can terminate only its own. They first get a moment to appear, because
 * membership also covers the group's processes if the group can log in. The plugins split a statement without END at
 * its semicolons (OpenBao 2.7.2, Vault 1.14.0).
 */
function buildRevocationStatements(newOwner: string): readonly string[] {
  return [
    `DO $quorate$ BEGIN
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = '{{name}}') THEN
    ALTER ROLE "{{name}}" NOLOGIN;
  END IF;
END $quorate$;`,
    'COMMIT;',
    `DO $quorate$ DECLARE
  hidden integer[]; process integer; tries integer := 0;
BEGIN
  IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '{{name}}') THEN RETURN; END IF;
  GRANT "{{name}}" TO CURRENT_USER;
  LOOP
    PERFORM pg_stat_clear_snapshot();
    hidden := ARRAY(SELECT pid FROM pg_locks
      WHERE locktype = 'virtualxid' AND (hidden IS NULL OR pid = ANY (hidden)));
    hidden := ARRAY(SELECT unnest(hidden) EXCEPT SELECT pid FROM pg_stat_activity WHERE datid IS NOT NULL);
    PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}';
    EXIT WHEN NOT FOUND AND (hidden = '{}' OR tries > 20);
    IF tries > 1000 THEN RAISE 'sessions of {{name}} do not end'; END IF;
    tries := tries + 1;
    PERFORM pg_sleep(0.005);
  END LOOP;
  SET LOCAL ROLE "{{name}}";
  FOREACH process IN ARRAY hidden LOOP
    BEGIN
      PERFORM pg_terminate_backend(process);
    EXCEPTION WHEN insufficient_privilege THEN NULL;
    END;
  END LOOP;
  RESET ROLE;
  REASSIGN OWNED BY "{{name}}" TO ${quote(newOwner)};
  DROP OWNED BY "{{name}}";
  DROP ROLE "{{name}}";
END $quorate$;`,
  ];
}

/**
 * Returns the plugin's settings. The plugin uses a CA file on the Vault server, or that machine's CAs (OpenBao 2.7.2).
 */
function connectionData(
  connection: DatabaseSetupConnection,
  ca: string | undefined,
): Readonly<Record<string, unknown>> {
  const { database, tls } = connection;
  const caParameter = connection['ca-on-server'] === undefined ? '' : `&sslrootcert=${connection['ca-on-server']}`;
  const address = formatHostAndPort(connection, DEFAULT_DATABASE_PORTS.postgresql);
  // Leave $ unencoded, so that existing connections still match the setup.
  const path = percentEncode(database).replaceAll('%24', '$');
  return {
    plugin_name: 'postgresql-database-plugin',
    connection_url: `postgresql://{{username}}:{{password}}@${address}/${path}?sslmode=${tls}${caParameter}`,
    // Keeps passwords out of the database's statement log.
    password_authentication: 'scram-sha-256',
    // OpenBao 2.7.2 only stores this, and db exec reads it for its programs. Newer Vault versions also verify with it.
    ...omitUndefined({ tls_ca: ca }),
  };
}

function accountSql({ connection, roles }: DatabaseSetup): string {
  const { admin, database } = connection;
  const owners = listOwnerGroups(roles, connection);
  const groups = [...new Set(roles.map((role) => getRoleGroup(role, connection)))];
  const lines = [
    `-- Run in psql as a superuser, in the database ${database}. Omit CREATE ROLE for groups that already exist.`,
    ...groups.map((group) => `CREATE ROLE ${quote(group)} NOLOGIN;`),
    `CREATE ROLE "${admin}" LOGIN CREATEROLE NOSUPERUSER;`,
    `GRANT pg_signal_backend TO "${admin}";`,
    ...groups.map((group) => `GRANT ${quote(group)} TO "${admin}" WITH ADMIN OPTION;`),
    `-- Asks for the account's password: enter the long random one from ${connection['admin-password-file']}.`,
    `\\password ${admin}`,
    '-- Grant the groups the privileges that your application needs. For example, for the schema public:',
    ...roles.flatMap((role) => exampleGrants(role, { group: getRoleGroup(role, connection), database, owners })),
    ...owners.flatMap((owner) => [
      `-- If migrations create schemas or extensions: GRANT CREATE ON DATABASE ${quote(database)} TO ${quote(owner)};`,
      `-- If they alter existing tables, which only an owner may do: GRANT "OWNER" TO ${quote(owner)}; replace OWNER with the`,
      "-- tables' owner. If that is a superuser, transfer each table to the group instead:",
      `-- ALTER TABLE public.example OWNER TO ${quote(owner)};`,
    ]),
  ];
  return `${lines.join('\n')}\n`;
}

/** Returns the groups that own the objects created by migrations. */
const listOwnerGroups = (
  roles: readonly DatabaseSetupRole[],
  connection: DatabaseSetupConnection,
): readonly string[] => [
  ...new Set(roles.filter(({ template }) => template === 'migration').map((role) => getRoleGroup(role, connection))),
];

interface GrantTarget {
  readonly group: string;
  readonly database: string;
  readonly owners: readonly string[];
}

/**
 * Returns example grants. A grant on all tables covers only existing ones: future tables get their creator's default
 * privileges.
 */
function exampleGrants({ template }: DatabaseSetupRole, { group, database, owners }: GrantTarget): string[] {
  const connect = `-- GRANT CONNECT ON DATABASE ${quote(database)} TO ${quote(group)}; GRANT USAGE ON SCHEMA public TO ${quote(group)};`;
  if (template === 'migration') return [`${connect} GRANT CREATE ON SCHEMA public TO ${quote(group)};`];
  const privileges = template === 'read-only' ? 'SELECT' : 'SELECT, INSERT, UPDATE, DELETE';
  const grants = [
    [privileges, 'TABLES'],
    ...(template === 'read-write' ? [['USAGE', 'SEQUENCES'] as const] : []),
  ] as const;
  return [
    connect,
    ...grants.map(([privilege, objectType]) => {
      const defaultPrivileges = owners.map(
        (owner) =>
          ` ALTER DEFAULT PRIVILEGES FOR ROLE ${quote(owner)} IN SCHEMA public GRANT ${privilege} ON ${objectType} TO ${quote(group)};`,
      );
      return `-- GRANT ${privilege} ON ALL ${objectType} IN SCHEMA public TO ${quote(group)};${defaultPrivileges.join('')}`;
    }),
    ...(owners.length > 0
      ? []
      : [
          `-- For future tables: ALTER DEFAULT PRIVILEGES FOR ROLE "OWNER" GRANT ${privileges} ON TABLES TO ${quote(group)};`,
        ]),
  ];
}

async function checkAccount(
  session: DatabaseSession,
  { connection, roles }: DatabaseSetup,
): Promise<readonly string[]> {
  const { admin } = connection;
  const [account] = await session.query(
    `SELECT rolsuper, rolcreaterole, current_setting('server_version_num')::int AS version,
       pg_has_role('pg_signal_backend', 'MEMBER') AS signals,
       (SELECT count(*)::int FROM pg_roles WHERE rolsuper AND rolcanlogin AND rolname <> current_user) AS others
     FROM pg_roles WHERE rolname = current_user`,
  );
  if (account?.['rolsuper'] === true) {
    if (account['others'] === 0) throw unsuitableDatabaseAccountError(admin, SOLE_SUPERUSER_MESSAGE);
    return [superuserWarning(admin)];
  }
  if (account?.['rolcreaterole'] !== true)
    throw unsuitableDatabaseAccountError(admin, 'may not create roles (CREATEROLE)');
  if (account['signals'] !== true)
    throw unsuitableDatabaseAccountError(admin, "may not terminate other users' sessions (pg_signal_backend)");
  for (const group of new Set(roles.map((role) => getRoleGroup(role, connection)))) {
    const [membership] = await session.query(
      `SELECT pg_has_role(oid, 'MEMBER') AS member,
         EXISTS (SELECT FROM pg_auth_members m JOIN pg_roles me ON me.oid = m.member
                 WHERE m.roleid = r.oid AND me.rolname = current_user AND m.admin_option) AS grants
       FROM pg_roles r WHERE rolname = $1`,
      [group],
    );
    if (membership === undefined)
      throw unsuitableDatabaseAccountError(
        `there is no group ${group}:`,
        'create it, and grant it the privileges that its members need',
      );
    if (membership['member'] !== true)
      throw unsuitableDatabaseAccountError(
        admin,
        `is not a member of ${group}, so cannot reassign objects that the group's members create`,
      );
    // Since PostgreSQL 16, CREATEROLE alone does not allow granting arbitrary roles.
    if (Number(account['version']) >= 160_000 && membership['grants'] !== true) {
      throw unsuitableDatabaseAccountError(admin, `may not grant ${group} (WITH ADMIN OPTION)`);
    }
  }
  const warnings: string[] = [];
  for (const owner of listOwnerGroups(roles, connection)) warnings.push(...(await checkTableOwnership(session, owner)));
  return warnings;
}

/** Warns about tables that `owner` cannot alter. Only a table's owner, or a member of that role, may alter it. */
async function checkTableOwnership(session: DatabaseSession, owner: string): Promise<readonly string[]> {
  const rows = await session.query(
    `SELECT c.oid::regclass::text AS name FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
     WHERE c.relkind IN ('r', 'p') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
       AND NOT pg_has_role($1::name, c.relowner, 'USAGE') ORDER BY 1`,
    [owner],
  );
  if (rows.length === 0) return [];
  const tables = rows.length === 1 ? 'one table' : `${rows.length} tables`;
  return [
    `Migrations cannot alter ${tables} owned by another role, such as ${String(rows[0]?.['name'])}: for the fix, see the last lines that --account-sql prints.`,
  ];
}
