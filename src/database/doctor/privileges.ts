import { randomBytes } from 'node:crypto';
import { type DatabaseSession, type DatabaseEngine, createIdentifierQuoter } from '../drivers/driver-interface.ts';
import { isQuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import { CURRENT_GRANTEE_SQL } from '../mysql-accounts.ts';
import type { DatabaseSetupRole } from '../setup/schema.ts';

/** A setup file's role template, which defines the privileges that a role must and must not have. */
export type DatabaseRoleTemplateName = DatabaseSetupRole['template'];

/** The probed privileges of a credential. Tables are named `schema.table`. */
export interface SqlPrivileges {
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  /** The tables with any write privilege in the catalogue. Unlike `writes`, this ignores a read-only server. */
  readonly writeGrants: readonly string[];
  /** The schemas (PostgreSQL) or databases (MySQL) in which the user can create tables. */
  readonly makes: readonly string[];
  readonly drops: boolean;
  /** Administrative privileges that no job should have, such as SUPERUSER. */
  readonly powers: readonly string[];
}

/** The maximum number of tables, and of schemas, to probe. */
const MAX_PROBED_OBJECTS = 25;
const SYSTEM_SCHEMAS_SQL = "('pg_catalog', 'information_schema', 'mysql', 'performance_schema', 'sys')";

/**
 * Probes a credential's privileges in its session, without changing anything. Reads and writes use EXPLAIN, which
 * checks privileges but runs nothing. Tables are created in a transaction that is rolled back, or under names that
 * already exist.
 */
export async function probeSqlPrivileges(session: DatabaseSession, engine: DatabaseEngine): Promise<SqlPrivileges> {
  const tables = await session.query(
    `SELECT table_schema AS s, table_name AS t FROM information_schema.tables
     WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ${SYSTEM_SCHEMAS_SQL} ORDER BY 1, 2 LIMIT ${MAX_PROBED_OBJECTS}`,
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
  const common = { reads, writes, writeGrants: await listWriteGrants(session, engine) };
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

/** Catalogue queries for write privileges. MySQL's TRUNCATE needs DROP; `probeMysqlDdl` finds that for a database. */
const WRITE_GRANT_QUERIES = {
  postgresql: [
    `SELECT n.nspname AS s, c.relname AS t FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
     WHERE c.relkind IN ('r', 'p') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
       AND has_schema_privilege(n.oid, 'USAGE')
       AND (has_any_column_privilege(c.oid, 'INSERT, UPDATE') OR has_table_privilege(c.oid, 'DELETE, TRUNCATE'))
     ORDER BY 1, 2`,
  ],
  mysql: [
    `SELECT DISTINCT table_schema AS s, table_name AS t FROM information_schema.columns
     WHERE table_schema NOT IN ${SYSTEM_SCHEMAS_SQL} AND (privileges LIKE '%insert%' OR privileges LIKE '%update%')
     ORDER BY 1, 2`,
    `SELECT table_schema AS s, table_name AS t FROM information_schema.table_privileges
     WHERE table_schema NOT IN ${SYSTEM_SCHEMAS_SQL} AND privilege_type IN ('DELETE', 'DROP')
       AND grantee = ${CURRENT_GRANTEE_SQL} ORDER BY 1, 2`,
  ],
};

/** Lists the tables with a write privilege. TRUNCATE has no EXPLAIN, and UPDATE may be granted for single columns. */
async function listWriteGrants(session: DatabaseSession, engine: DatabaseEngine): Promise<readonly string[]> {
  const tables: string[] = [];
  for (const sql of WRITE_GRANT_QUERIES[engine === 'postgresql' ? 'postgresql' : 'mysql']) {
    for (const row of await session.query(sql)) tables.push(`${String(row['s'])}.${String(row['t'])}`);
  }
  return tables;
}

export const generateTestObjectName = (): string => `quorate_doctor_${randomBytes(6).toString('hex')}`;

/**
 * Runs a statement and reports whether it succeeded. Returns false also if it fails for a reason other than privileges,
 * such as a read-only database.
 */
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
  const canExecuteWithRollback = async (sql: string): Promise<boolean> => {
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
    if (await canExecuteWithRollback(`CREATE TABLE ${quote(schema)}.${quote(generateTestObjectName())} ()`))
      makes.push(schema);
  }
  const [attributes] = await session.query(
    `SELECT rolsuper, rolcreaterole, rolcreatedb, rolreplication, rolbypassrls,
       ARRAY(SELECT o.rolname::text FROM pg_roles o WHERE o.rolsuper AND o.rolname <> session_user
         AND pg_has_role(session_user, o.oid, 'MEMBER') ORDER BY 1) AS supers,
       EXISTS (SELECT FROM pg_roles o WHERE o.rolname IN ('pg_execute_server_program', 'pg_write_server_files',
         'pg_read_server_files') AND pg_has_role(session_user, o.oid, 'MEMBER')) AS files
     FROM pg_roles WHERE rolname = session_user`,
  );
  const labels: Readonly<Record<string, string>> = {
    rolsuper: 'SUPERUSER',
    rolcreaterole: 'CREATEROLE',
    rolcreatedb: 'CREATEDB',
    rolreplication: 'REPLICATION',
    rolbypassrls: 'BYPASSRLS',
    files: "access to the database server's files or programs",
  };
  // pg_has_role reports a superuser as a member of every role.
  const superuserRoles =
    attributes?.['rolsuper'] !== true && Array.isArray(attributes?.['supers']) ? attributes['supers'].map(String) : [];
  const powers = [
    ...Object.entries(labels).flatMap(([key, label]) => (attributes?.[key] === true ? [label] : [])),
    ...superuserRoles.map((name) => `membership in the superuser ${quote(name)}`),
  ];
  if (makes.length > 0 && (await canExecuteWithRollback(`CREATE SCHEMA ${quote(generateTestObjectName())}`)))
    makes.push('(new schemas)');
  return { makes, drops: makes.length > 0, powers };
}

/**
 * Probes DDL privileges. MySQL cannot roll back DDL, so this creates tables that already exist and drops tables that do
 * not.
 */
async function probeMysqlDdl(
  session: DatabaseSession,
  tables: readonly (readonly [string, string])[],
): Promise<DdlPrivileges> {
  const quote = createIdentifierQuoter('mysql');
  const makes = new Set<string>();
  let drops = false;
  for (const [schema, table] of tables) {
    if (makes.has(schema)) continue;
    const quotedSchema = quote(schema);
    if (await canExecuteSql(session, `CREATE TABLE IF NOT EXISTS ${quotedSchema}.${quote(table)} (id int)`))
      makes.add(schema);
    if (await canExecuteSql(session, `DROP TABLE IF EXISTS ${quotedSchema}.${quote(generateTestObjectName())}`))
      drops = true;
  }
  if (tables.length === 0) {
    // There is no table to probe with, so rely on the privileges that the database reports.
    const privileges = await session.query(
      `SELECT table_schema AS s, privilege_type AS held FROM information_schema.schema_privileges
       WHERE privilege_type IN ('CREATE', 'DROP') AND grantee = ${CURRENT_GRANTEE_SQL}`,
    );
    for (const row of privileges) {
      // Unescape the name. As in a GRANT, only _ and % are wildcards.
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

const formatNameList = (names: readonly string[]): string =>
  `${names.slice(0, 3).join(', ')}${names.length > 3 ? ` and ${names.length - 3} more` : ''}`;

const FIX_WRITE = "Revoke the write privileges from the role's group, or from PUBLIC.";
const FIX_CREATE =
  'Revoke CREATE from the role. Before PostgreSQL 15, all users have it: REVOKE CREATE ON SCHEMA public FROM PUBLIC.';

/** Compares a role's probed privileges with those expected of it. */
export function evaluateSqlPrivileges(
  privileges: SqlPrivileges,
  expectation: DatabaseRoleTemplateName | undefined,
): readonly Finding[] {
  const { reads, writes, writeGrants, makes, drops, powers } = privileges;
  const writable = [...new Set([...writes, ...writeGrants])];
  const summary = `reads ${formatTableCount(reads)}, writes ${formatTableCount(writable)}, creates tables in ${makes.length === 0 ? 'no schema' : formatNameList(makes)}`;
  const findings: Finding[] = powers.map((privilege) =>
    errorFinding(
      'power',
      `the role has ${privilege}, which an application should not have`,
      "Remove the privilege from the role's group or its creation statements.",
    ),
  );
  if (expectation === undefined) return [...findings, noExpectedPrivilegesWarning(summary)];
  if (expectation === 'read-only' && reads.length === 0) {
    findings.push(
      errorFinding(
        'read',
        'the role should be able to read, but cannot read any table',
        "Grant SELECT to the role's group.",
      ),
    );
  }
  if (expectation === 'read-only' && writable.length > 0) {
    findings.push(
      errorFinding('write', `the role should be read-only, but can write to ${formatNameList(writable)}`, FIX_WRITE),
    );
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
    const ddlAccess = makes.length === 0 ? 'can drop tables' : `can create tables in ${formatNameList(makes)}`;
    findings.push(
      errorFinding('ddl', `the role ${ddlAccess}, which only a role with the migration template should do`, FIX_CREATE),
    );
  }
  if (expectation === 'migration' && makes.length === 0) {
    findings.push(
      errorFinding('ddl', 'the migration role cannot create tables', "Grant CREATE on the schema to the role's group."),
    );
  }
  return findings.length > 0 ? findings : [matchingPrivilegesFinding(expectation, summary)];
}

export const matchingPrivilegesFinding = (expectation: DatabaseRoleTemplateName, summary: string): Finding =>
  okFinding('rights', `the privileges match the ${expectation} template: the role ${summary}`);

export const noExpectedPrivilegesWarning = (summary: string): Finding =>
  warningFinding(
    'rights',
    `no expected privileges were specified to compare with; the role ${summary}`,
    'Specify the expected privileges with --setup FILE or --expect.',
  );

const formatTableCount = (names: readonly string[]): string =>
  names.length === 0 ? 'no table' : names.length === 1 ? formatNameList(names) : `${names.length} tables`;
