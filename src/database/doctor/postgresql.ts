import { isQuorateError } from '../../core/errors.ts';
import {
  errorFinding,
  type Finding,
  okFinding,
  warningFinding,
  createCheckIdForObject,
} from '../../core/diagnostic-finding.ts';
import { formatCount } from '../../core/text-layout.ts';
import { type DatabaseAddress, type DatabaseSession, createIdentifierQuoter } from '../drivers/driver-interface.ts';
import { type DatabaseCredential, issueDatabaseCredential, revokeDatabaseLease } from '../lease.ts';
import {
  type DatabaseDoctorCheckContext,
  type DatabaseDoctorRequest,
  undroppedTestObjectWarning,
  reportOpenSessionsOfDeletedUsers,
  type NamedDatabaseChecks,
  type LoggedInTestUser,
  TEST_REVOKE_TIMEOUT_MS,
} from './check-helpers.ts';
import { generateTestObjectName } from './privileges.ts';

const quote = createIdentifierQuoter('postgresql');
/** The maximum number of other databases to log in to. */
const MAX_OTHER_DATABASES = 10;

export function buildPostgresqlChecks(check: DatabaseDoctorCheckContext): NamedDatabaseChecks {
  const { session, migrates } = check;
  return {
    'other databases': () => checkOtherDatabases(check),
    'users that cannot be revoked': () => checkUnrevokableUsers(check),
    'sessions of dropped users': () => checkSessionsOfDroppedUsers(session),
    'access to new tables': () => (migrates ? checkReadersOfNewTables(session) : checkAccessToNewTables(session)),
  };
}

/**
 * Checks whether the user can create tables in other databases. A role can be dropped only if it owns nothing in any
 * database, and revocation statements run in only one.
 */
async function checkOtherDatabases({ session, openOther }: DatabaseDoctorCheckContext): Promise<readonly Finding[]> {
  const rows = await session.query(
    `SELECT datname AS name FROM pg_database
     WHERE datallowconn AND NOT datistemplate AND datname <> current_database()
       AND has_database_privilege(session_user, datname, 'CONNECT') ORDER BY 1 LIMIT ${MAX_OTHER_DATABASES}`,
  );
  const findings: Finding[] = [];
  for (const name of rows.map((row) => String(row['name']))) {
    const otherSession = await openOther(name).catch((error: unknown) => {
      // pg_hba.conf may restrict the user to its own database.
      if (isQuorateError(error)) return undefined;
      throw error;
    });
    if (otherSession === undefined) continue;
    try {
      const schemas = await otherSession.query(
        `SELECT nspname AS name FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'
           AND has_schema_privilege(session_user, oid, 'CREATE') ORDER BY 1`,
      );
      const [schema] = schemas.map((row) => String(row['name']));
      if (schema === undefined) continue;
      findings.push(
        warningFinding(
          createCheckIdForObject('other-database', name),
          `the role can also create tables in schema ${schema} of that database; a user that creates one cannot be revoked`,
          `In ${name}: REVOKE CREATE ON SCHEMA ${quote(schema)} FROM PUBLIC; or REVOKE CONNECT ON DATABASE ${quote(name)} FROM PUBLIC.`,
        ),
      );
    } finally {
      await otherSession.close();
    }
  }
  return findings;
}

/**
 * Reports the connection's users that have objects or privileges in another database, which revocation statements
 * cannot reach.
 */
async function checkUnrevokableUsers({ session, pattern }: DatabaseDoctorCheckContext): Promise<readonly Finding[]> {
  if (pattern === undefined) return [];
  const rows = await session.query(
    `SELECT r.rolname AS name, d.datname AS place, count(*)::int AS things, bool_or(s.deptype = 'o') AS owns
     FROM pg_shdepend s JOIN pg_roles r ON r.oid = s.refobjid JOIN pg_database d ON d.oid = s.dbid
     WHERE s.refclassid = 'pg_authid'::regclass AND d.datname <> current_database()
     GROUP BY 1, 2 ORDER BY 1, 2`,
  );
  return rows
    .filter((row) => pattern.regexp.test(String(row['name'])))
    .map((row) => {
      const [name, database] = [String(row['name']), String(row['place'])];
      const objectCount = formatCount(Number(row['things']), 'object', 'objects');
      const dependency = row['owns'] === true ? `owns ${objectCount}` : `has privileges on ${objectCount}`;
      return errorFinding(
        createCheckIdForObject('blocked-user', name),
        `the user cannot be revoked, because it ${dependency} in the database ${database}`,
        `In ${database}: REASSIGN OWNED BY ${quote(name)} TO the tables' new owner; DROP OWNED BY ${quote(name)}. Then revoke the lease with quorate db revoke.`,
      );
    });
}

async function checkSessionsOfDroppedUsers(session: DatabaseSession): Promise<readonly Finding[]> {
  const rows = await session.query(
    `SELECT pid::text AS id FROM pg_stat_activity WHERE usesysid IS NOT NULL AND usename IS NULL ORDER BY 1`,
  );
  return reportOpenSessionsOfDeletedUsers(
    rows.map((row) => String(row['id'])),
    "As an administrator, run SELECT pg_terminate_backend(pid) for each. Make the role's revocation statements terminate sessions, as those of quorate db setup do.",
  );
}

/**
 * Reports owners whose existing tables the role can read, but whose future tables it cannot. Superusers are excluded,
 * because they create tables for many purposes.
 */
async function checkAccessToNewTables(session: DatabaseSession): Promise<readonly Finding[]> {
  const rows = await session.query(
    `SELECT n.nspname AS place, o.rolname AS owner,
       min((SELECT min(g.rolname::text) FROM pg_roles g
            WHERE g.rolname <> session_user AND pg_has_role(session_user, g.oid, 'USAGE')
              AND has_table_privilege(g.oid, c.oid, 'SELECT'))) AS reader
     FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_roles o ON o.oid = c.relowner
     WHERE c.relkind IN ('r', 'p') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema' AND NOT o.rolsuper
       AND has_table_privilege(session_user, c.oid, 'SELECT') AND NOT pg_has_role(session_user, o.oid, 'USAGE')
       -- Skip direct grants: the role grants them again to each new user.
       AND NOT EXISTS (SELECT FROM aclexplode(c.relacl) a JOIN pg_roles u ON u.oid = a.grantee
                       WHERE u.rolname = session_user)
       AND NOT EXISTS (SELECT FROM pg_roles a WHERE a.rolname = 'pg_read_all_data'
                       AND pg_has_role(session_user, a.oid, 'USAGE'))
       AND NOT EXISTS (SELECT FROM pg_default_acl d, aclexplode(d.defaclacl) a
                       WHERE d.defaclrole = o.oid AND d.defaclobjtype = 'r' AND d.defaclnamespace IN (0, n.oid)
                         AND a.privilege_type = 'SELECT'
                         AND (a.grantee = 0 OR pg_has_role(session_user, a.grantee, 'USAGE')))
     GROUP BY 1, 2 ORDER BY 1, 2`,
  );
  return rows.map((row) => {
    const [schema, owner] = [String(row['place']), String(row['owner'])];
    const text = `the role will not be able to read new tables that ${owner} creates in this schema`;
    const { reader } = row;
    const readers = typeof reader === 'string' ? quote(reader) : 'PUBLIC';
    return warningFinding(
      createCheckIdForObject('new-tables', schema),
      text,
      buildDefaultPrivilegesSql(owner, schema, readers),
    );
  });
}

/**
 * Reports groups that can read a schema's existing tables, but not the tables that the migration role will create
 * there.
 */
async function checkReadersOfNewTables(session: DatabaseSession): Promise<readonly Finding[]> {
  const rows = await session.query(
    `SELECT DISTINCT n.nspname AS place, r.rolname AS reader, current_user AS owner
     FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace CROSS JOIN pg_roles r
     WHERE c.relkind IN ('r', 'p') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
       AND has_schema_privilege(n.oid, 'CREATE')
       AND NOT r.rolcanlogin AND NOT r.rolsuper AND r.rolname !~ '^pg_' AND NOT pg_has_role(r.oid, current_user, 'USAGE')
       AND has_table_privilege(r.oid, c.oid, 'SELECT')
       AND NOT EXISTS (SELECT FROM pg_default_acl d, aclexplode(d.defaclacl) a
                       WHERE d.defaclrole = (SELECT oid FROM pg_roles WHERE rolname = current_user)
                         AND d.defaclobjtype = 'r' AND d.defaclnamespace IN (0, n.oid) AND a.privilege_type = 'SELECT'
                         AND (a.grantee = 0 OR pg_has_role(r.oid, a.grantee, 'USAGE')))
     ORDER BY 1, 2`,
  );
  return rows.map((row) => {
    const [schema, reader, owner] = [String(row['place']), String(row['reader']), String(row['owner'])];
    const text = `${reader} can read existing tables in this schema, but not new ones that this role creates`;
    return warningFinding(
      createCheckIdForObject('new-tables', schema),
      text,
      buildDefaultPrivilegesSql(owner, schema, quote(reader)),
    );
  });
}

const buildDefaultPrivilegesSql = (owner: string, schema: string, readers: string): string =>
  `ALTER DEFAULT PRIVILEGES FOR ROLE ${quote(owner)} IN SCHEMA ${quote(schema)} GRANT SELECT ON TABLES TO ${readers}`;

/**
 * Revokes the test user while it owns a table, as after a migration that creates one under the user's own name.
 * PostgreSQL cannot drop a user that owns objects.
 */
export async function checkRevocationOfTableOwner(
  request: DatabaseDoctorRequest,
  testUser: LoggedInTestUser,
  findings: Finding[],
): Promise<void> {
  const { live, target, credential, session, rights } = testUser;
  const [schema] = rights.makes;
  if (schema === undefined) return;
  const releasesOwnedObjects = live.revocation.some((one) => /\b(?:REASSIGN|DROP)\s+OWNED\b/i.test(one));
  if (request.expectation !== 'migration') {
    // Do not create a test table: it would pass to an owner that this command cannot act as, and could not be dropped.
    if (!releasesOwnedObjects) findings.push(errorFinding('revocation', TABLE_OWNER_PROBLEM, TABLE_OWNER_FIX));
    return;
  }
  const quote = createIdentifierQuoter('postgresql');
  const tableName = generateTestObjectName();
  const table = `${quote(schema)}.${quote(tableName)}`;
  // RESET ROLE would return to the group, if the creation statements made that the user's default role.
  await session.query('SET ROLE NONE');
  try {
    await session.query(`CREATE TABLE ${table} ()`);
  } catch (error) {
    if (!isQuorateError(error, 'database-denied')) throw error;
    findings.push(
      okFinding('revocation', 'the test user cannot own tables, so table ownership cannot block its revocation'),
    );
    return;
  }
  const drop = async (user: DatabaseCredential, sessionRole: 'as it logs in' | 'as itself'): Promise<void> => {
    const userSession = await request.databases.open(target, user.username, user.password);
    try {
      if (sessionRole === 'as itself') await userSession.query('SET ROLE NONE');
      await userSession.query(`DROP TABLE ${table}`);
    } finally {
      await userSession.close();
    }
  };
  try {
    await revokeDatabaseLease(request.vault, credential.lease.id, { timeoutMs: TEST_REVOKE_TIMEOUT_MS / 3 });
  } catch (error) {
    if (!isQuorateError(error, 'lease-unrevoked')) throw error;
    findings.push(errorFinding('revocation', TABLE_OWNER_PROBLEM, TABLE_OWNER_FIX));
    // A failed revocation is rolled back as a whole, so the user can still log in, although its session may be
    // terminated.
    await drop(credential, 'as itself').catch(() => findings.push(undroppedTestObjectWarning('table', table)));
    return;
  }
  // Another credential of the role is a member of the table's new owner, so it can drop the table.
  const secondCredential = await issueDatabaseCredential(request.vault, request.mount, request.role, {
    signal: request.signal,
  });
  try {
    const owner = await readTableOwner(request, target, secondCredential, [schema, tableName]);
    findings.push(evaluateTableOwner(owner, credential.username));
    if (owner === null) return;
    await drop(secondCredential, 'as it logs in').catch(() =>
      findings.push(undroppedTestObjectWarning('table', table)),
    );
  } finally {
    secondCredential.password.wipe();
    await revokeDatabaseLease(request.vault, secondCredential.lease.id, { timeoutMs: TEST_REVOKE_TIMEOUT_MS });
  }
}

/** Returns a table's owner, null if the table does not exist, or undefined if the query fails. */
async function readTableOwner(
  { databases }: DatabaseDoctorRequest,
  target: DatabaseAddress,
  { username, password }: DatabaseCredential,
  schemaAndTable: readonly [string, string],
): Promise<string | null | undefined> {
  try {
    const session = await databases.open(target, username, password);
    try {
      const [row] = await session.query(
        'SELECT tableowner FROM pg_tables WHERE schemaname = $1 AND tablename = $2',
        schemaAndTable,
      );
      return row === undefined ? null : String(row['tableowner']);
    } finally {
      await session.close();
    }
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return undefined;
  }
}

/** Evaluates the test table's owner after the revocation, which also succeeds if DROP OWNED deletes the table. */
function evaluateTableOwner(owner: string | null | undefined, revokedUser: string): Finding {
  if (owner === null)
    return errorFinding('revocation', 'revoking a user deletes the tables that it owns', TABLE_OWNER_FIX);
  if (owner === undefined)
    return warningFinding('revocation', "could not check whether a revoked user's table is reassigned", 'Try again.');
  if (owner === revokedUser)
    return warningFinding(
      'revocation',
      'a revoked user stays in the database and still owns its tables',
      TABLE_OWNER_FIX,
    );
  return okFinding('revocation', 'revocation also works when the user owns a table: the table is reassigned');
}

const TABLE_OWNER_PROBLEM =
  'a user that owns a table cannot be revoked: it stays in the database, and its lease gets stuck';
const TABLE_OWNER_FIX =
  'The revocation statements of the role need REASSIGN OWNED BY and DROP OWNED BY before DROP ROLE, like those of quorate db setup.';
