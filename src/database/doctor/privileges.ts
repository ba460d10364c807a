import { randomBytes } from 'node:crypto';
import { type DatabaseSession, type DatabaseEngine, createIdentifierQuoter } from '../drivers/driver-interface.ts';
import { isQuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import { CURRENT_GRANTEE_SQL } from '../mysql-accounts.ts';
import type { DatabaseSetupRole } from '../setup/schema.ts';

/** What a role is for, in the words of the setup's templates: it says what it must be able to do, and what it must not. */
export type DatabaseRoleTemplateName = DatabaseSetupRole['template'];

/** What a credential turned out to be able to do. Tables as `schema.table`. */
export interface SqlPrivileges {
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  /** Where it can make tables: schemas (PostgreSQL), databases (MySQL). */
  readonly makes: readonly string[];
  readonly drops: boolean;
  /** What no job's credential should have: superuser, ... */
  readonly powers: readonly string[];
}

/** So many tables and schemas are tried. */
const MAX_PROBED_OBJECTS = 25;
const SYSTEM = "('pg_catalog', 'information_schema', 'mysql', 'performance_schema', 'sys')";

/**
 * Tries it all with the credential's own session. Nothing is changed: reading and writing are explained, which checks the
 * rights and runs nothing; tables are made in a transaction that is rolled back, or under names that are there already.
 */
export async function probeSqlPrivileges(session: DatabaseSession, engine: DatabaseEngine): Promise<SqlPrivileges> {
  const tables = await session.query(
    `SELECT table_schema AS s, table_name AS t FROM information_schema.tables
     WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ${SYSTEM} ORDER BY 1, 2 LIMIT ${MAX_PROBED_OBJECTS}`,
  );
  const quote = createIdentifierQuoter(engine);
  const [reads, writes]: [string[], string[]] = [[], []];
  for (const row of tables) {
    const [schema, table] = [String(row['s']), String(row['t'])];
    const name = `${quote(schema)}.${quote(table)}`;
    if (await canExecuteSql(session, `EXPLAIN SELECT 1 FROM ${name}`)) reads.push(`${schema}.${table}`);
    const insert = `EXPLAIN INSERT INTO ${name} ${engine === 'postgresql' ? 'DEFAULT VALUES' : '() VALUES ()'}`;
    if (
      (await canExecuteSql(session, insert)) ||
      (await canExecuteSql(session, `EXPLAIN DELETE FROM ${name} WHERE 1 = 0`))
    ) {
      writes.push(`${schema}.${table}`);
    }
  }
  const common = { reads, writes };
  return engine === 'postgresql'
    ? { ...common, ...(await probePostgresqlDdl(session)) }
    : {
        ...common,
        ...(await probeMysqlDdl(
          session,
          tables.map((row) => [String(row['s']), String(row['t'])] as const),
        )),
      };
}

export const generateTestObjectName = (): string => `quorate_doctor_${randomBytes(6).toString('hex')}`;

/** Whether the user can run it; what the database refuses for another reason (it is read-only, say) cannot be done either. */
export async function canExecuteSql(session: DatabaseSession, sql: string): Promise<boolean> {
  try {
    await session.query(sql);
    return true;
  } catch (error) {
    if (isQuorateError(error, 'database-denied') || isQuorateError(error, 'database-failed')) return false;
    throw error;
  }
}

type DdlPrivileges = Pick<SqlPrivileges, 'makes' | 'drops' | 'powers'>;

async function probePostgresqlDdl(session: DatabaseSession): Promise<DdlPrivileges> {
  const schemas = await session.query(
    `SELECT nspname AS s FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'
     ORDER BY 1 LIMIT ${MAX_PROBED_OBJECTS}`,
  );
  const quote = createIdentifierQuoter('postgresql');
  const rolledBack = async (sql: string): Promise<boolean> => {
    await session.query('BEGIN');
    try {
      return await canExecuteSql(session, sql);
    } finally {
      await session.query('ROLLBACK');
    }
  };
  const makes: string[] = [];
  for (const row of schemas) {
    const schema = String(row['s']);
    if (await rolledBack(`CREATE TABLE ${quote(schema)}.${quote(generateTestObjectName())} ()`)) makes.push(schema);
  }
  const [own] = await session.query(
    `SELECT rolsuper, rolcreaterole, rolcreatedb, rolreplication, rolbypassrls,
       ARRAY(SELECT o.rolname::text FROM pg_roles o WHERE o.rolsuper AND o.rolname <> session_user
         AND pg_has_role(session_user, o.oid, 'MEMBER') ORDER BY 1) AS supers,
       EXISTS (SELECT FROM pg_roles o WHERE o.rolname IN ('pg_execute_server_program', 'pg_write_server_files',
         'pg_read_server_files') AND pg_has_role(session_user, o.oid, 'MEMBER')) AS files
     FROM pg_roles WHERE rolname = session_user`,
  );
  const words: Readonly<Record<string, string>> = {
    rolsuper: 'SUPERUSER',
    rolcreaterole: 'CREATEROLE',
    rolcreatedb: 'CREATEDB',
    rolreplication: 'REPLICATION',
    rolbypassrls: 'BYPASSRLS',
    files: "access to the database server's files or programs",
  };
  // A superuser is taken for a member of every role.
  const supers = own?.['rolsuper'] !== true && Array.isArray(own?.['supers']) ? own['supers'].map(String) : [];
  const powers = [
    ...Object.entries(words).flatMap(([key, word]) => (own?.[key] === true ? [word] : [])),
    ...supers.map((name) => `membership in the superuser ${quote(name)}`),
  ];
  if (makes.length > 0 && (await rolledBack(`CREATE SCHEMA ${quote(generateTestObjectName())}`)))
    makes.push('(new schemas)');
  return { makes, drops: makes.length > 0, powers };
}

/** DDL cannot be rolled back: what is there already is made again, and what is not there is dropped. */
async function probeMysqlDdl(
  session: DatabaseSession,
  tables: readonly (readonly [string, string])[],
): Promise<DdlPrivileges> {
  const quote = createIdentifierQuoter('mysql');
  const makes = new Set<string>();
  let drops = false;
  for (const [schema, table] of tables) {
    if (makes.has(schema)) continue;
    const at = quote(schema);
    if (await canExecuteSql(session, `CREATE TABLE IF NOT EXISTS ${at}.${quote(table)} (id int)`)) makes.add(schema);
    if (await canExecuteSql(session, `DROP TABLE IF EXISTS ${at}.${quote(generateTestObjectName())}`)) drops = true;
  }
  if (tables.length === 0) {
    // Nothing is there to try it with: what the database says of the rights has to do.
    const rights = await session.query(
      `SELECT table_schema AS s, privilege_type AS held FROM information_schema.schema_privileges
       WHERE privilege_type IN ('CREATE', 'DROP') AND grantee = ${CURRENT_GRANTEE_SQL}`,
    );
    for (const row of rights) {
      // As a GRANT has it, where these two alone stand for any characters.
      if (row['held'] === 'CREATE') makes.add(String(row['s']).replaceAll(/\\([_%])/g, '$1'));
      else drops = true;
    }
  }
  const rows = await session.query(
    `SELECT DISTINCT privilege_type AS held FROM information_schema.user_privileges
     WHERE privilege_type <> 'USAGE' AND grantee = ${CURRENT_GRANTEE_SQL}`,
  );
  const grants = await session.query(
    `SELECT 1 AS one FROM information_schema.schema_privileges
     WHERE is_grantable = 'YES' AND grantee = ${CURRENT_GRANTEE_SQL} LIMIT 1`,
  );
  const powers = [
    ...rows.map((row) => `${String(row['held'])} on all databases`),
    ...(grants.length > 0 ? ['GRANT OPTION'] : []),
  ];
  return { makes: [...makes], drops, powers };
}

const list = (names: readonly string[]): string =>
  `${names.slice(0, 3).join(', ')}${names.length > 3 ? ` and ${names.length - 3} more` : ''}`;

const FIX_WRITE = "Revoke the write privileges from the role's group, or from PUBLIC.";
const FIX_MAKE =
  'Revoke CREATE from the role. Before PostgreSQL 15, all users have it: REVOKE CREATE ON SCHEMA public FROM PUBLIC.';

/** What the role should and should not be able to do, against what it can. */
export function evaluateSqlPrivileges(
  rights: SqlPrivileges,
  expectation: DatabaseRoleTemplateName | undefined,
): readonly Finding[] {
  const { reads, writes, makes, drops, powers } = rights;
  const can = `reads ${count(reads)}, writes ${count(writes)}, creates tables in ${makes.length === 0 ? 'no schema' : list(makes)}`;
  const findings: Finding[] = powers.map((power) =>
    errorFinding(
      'power',
      `the role has ${power}, which no job needs`,
      "Remove the privilege from the role's group or its creation statements.",
    ),
  );
  if (expectation === undefined) return [...findings, reportExpectedPrivilegesMissing(can)];
  if (expectation === 'read-only' && reads.length === 0) {
    findings.push(
      errorFinding(
        'read',
        'the role should be able to read, but cannot read any table',
        "Grant SELECT to the role's group.",
      ),
    );
  }
  if (expectation === 'read-only' && writes.length > 0) {
    findings.push(errorFinding('write', `the role should be read-only, but can write to ${list(writes)}`, FIX_WRITE));
  }
  if (expectation === 'read-write' && writes.length === 0) {
    findings.push(
      errorFinding(
        'write',
        'the role should be able to write, but cannot write to any table',
        "Grant INSERT, UPDATE, DELETE to the role's group.",
      ),
    );
  }
  if (expectation !== 'migration' && (makes.length > 0 || drops)) {
    const where = makes.length === 0 ? 'can drop tables' : `can create tables in ${list(makes)}`;
    findings.push(errorFinding('ddl', `the role is not a migration role, but ${where}`, FIX_MAKE));
  }
  if (expectation === 'migration' && makes.length === 0) {
    findings.push(
      errorFinding('ddl', 'the migration role cannot create tables', "Grant CREATE on the schema to the role's group."),
    );
  }
  return findings.length > 0 ? findings : [reportPrivilegesAsExpected(expectation, can)];
}

export const reportPrivilegesAsExpected = (expectation: DatabaseRoleTemplateName, can: string): Finding =>
  okFinding('rights', `as expected of a ${expectation} role: it ${can}`);

export const reportExpectedPrivilegesMissing = (can: string): Finding =>
  warningFinding(
    'rights',
    `the role ${can}; its expected privileges were not specified`,
    'Specify the expected privileges with --setup FILE or --expect.',
  );

const count = (names: readonly string[]): string =>
  names.length === 0 ? 'no table' : names.length === 1 ? list(names) : `${names.length} tables`;
