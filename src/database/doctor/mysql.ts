import {
  errorFinding,
  type Finding,
  okFinding,
  warningFinding,
  createCheckIdForObject,
} from '../../core/diagnostic-finding.ts';
import { isQuorateError } from '../../core/errors.ts';
import { type DatabaseSession, createIdentifierQuoter } from '../drivers/driver-interface.ts';
import { keepsDefinersOnRevoke, CURRENT_GRANTEE_SQL } from '../mysql-accounts.ts';
import { issueDatabaseCredential, revokeDatabaseLease } from '../lease.ts';
import {
  type DatabaseDoctorCheckContext,
  type DatabaseDoctorRequest,
  undroppedTestObjectWarning,
  reportOpenSessionsOfDeletedUsers,
  type NamedDatabaseChecks,
  type LoggedInTestUser,
  TEST_REVOKE_TIMEOUT_MS,
} from './check-helpers.ts';
import { canExecuteSql, generateTestObjectName } from './privileges.ts';

export function buildMysqlChecks({
  session,
  admin,
  pattern,
  keepsDefiners,
}: DatabaseDoctorCheckContext): NamedDatabaseChecks {
  return {
    'other databases': () => checkWildcardGrants(session),
    'views and routines of dropped users': () =>
      checkDefiners(admin ?? session, { isAdmin: admin !== undefined, pattern, keepsDefiners }),
    ...(admin === undefined ? {} : { 'sessions of dropped users': () => checkSessionsOfDroppedUsers(admin) }),
  };
}

/**
 * Checks for grants that match other databases. In a GRANT, `_` and `%` in a database name are wildcards unless escaped
 * with a backslash.
 */
async function checkWildcardGrants(session: DatabaseSession): Promise<readonly Finding[]> {
  const granted = await session.query(
    `SELECT DISTINCT table_schema AS name FROM information_schema.schema_privileges WHERE grantee = ${CURRENT_GRANTEE_SQL}`,
  );
  const schemas = await session.query('SELECT schema_name AS name FROM information_schema.schemata');
  return granted.flatMap((row) => {
    const grantPattern = String(row['name']);
    const parts: readonly string[] = grantPattern.match(/\\?[^]/g) ?? [];
    if (!parts.includes('_') && !parts.includes('%')) return [];
    const source = parts.map((part) => (part === '_' ? '.' : part === '%' ? '.*' : escapeGrantCharacter(part)));
    const pattern = new RegExp(`^${source.join('')}$`, 'is');
    const otherDatabases = schemas
      .map((one) => String(one['name']))
      .filter((name) => name !== grantPattern && pattern.test(name));
    const fix = `In the role's GRANT statements, write ${grantPattern.replaceAll(/(?<!\\)[_%]/g, '\\$&')}, as quorate db setup does.`;
    if (otherDatabases.length === 0) {
      return [
        warningFinding(
          'other-database',
          `the role's privileges on ${grantPattern} also apply to any database whose name matches that pattern`,
          fix,
        ),
      ];
    }
    return [
      errorFinding(
        'other-database',
        `the role's privileges on ${grantPattern} also apply to ${otherDatabases.join(', ')}`,
        fix,
      ),
    ];
  });
}

const escapeGrantCharacter = (part: string): string => (part.at(-1) ?? '').replace(/[\\^$.*+?()[\]{}|/]/, '\\$&');

/** Lists the objects that run with their definer's privileges. They fail for all users once the definer is dropped. */
const DEFINER_OBJECTS_SQL = `SELECT 'view' AS kind, table_schema AS place, table_name AS name, definer FROM information_schema.views
  UNION ALL SELECT lower(routine_type), routine_schema, routine_name, definer FROM information_schema.routines
  UNION ALL SELECT 'trigger', trigger_schema, trigger_name, definer FROM information_schema.triggers
  UNION ALL SELECT 'event', event_schema, event_name, definer FROM information_schema.events`;

/** Returns the user part of `user@host`. A user name may contain an @, but a host cannot. */
const getAccountUserName = (account: string): string => account.slice(0, account.lastIndexOf('@'));

async function checkDefiners(
  session: DatabaseSession,
  {
    isAdmin,
    pattern,
    keepsDefiners,
  }: { readonly isAdmin: boolean } & Pick<DatabaseDoctorCheckContext, 'pattern' | 'keepsDefiners'>,
): Promise<readonly Finding[]> {
  const users = isAdmin ? await session.query("SELECT concat(user, '@', host) AS name FROM mysql.user") : [];
  const existingAccounts = new Set(users.map((row) => String(row['name'])));
  const rows = await session.query(
    `SELECT * FROM (${DEFINER_OBJECTS_SQL}) AS d WHERE place NOT IN ('sys', 'mysql') ORDER BY 1, 2, 3`,
  );
  if (
    !isAdmin &&
    keepsDefiners &&
    rows.some((row) => pattern?.regexp.test(getAccountUserName(String(row['definer']))))
  ) {
    const text =
      'a dynamic database user is the definer of some views, routines, triggers or events; only an administrator can check whether that user still exists';
    return [warningFinding('unseen', text, 'Name a database administrator with --admin.')];
  }
  return rows.flatMap((row) => {
    const definer = String(row['definer']);
    const name = getAccountUserName(definer);
    const checkId = createCheckIdForObject('definer', `${String(row['place'])}.${String(row['name'])}`);
    const kind = String(row['kind']);
    const fix = `Recreate the ${kind} with a permanent DEFINER, or with SQL SECURITY INVOKER.`;
    if (isAdmin && definer.includes('@') && !existingAccounts.has(definer)) {
      return [
        errorFinding(checkId, `the ${kind} fails for all users, because its definer ${definer} no longer exists`, fix),
      ];
    }
    if (pattern?.regexp.test(name) !== true || keepsDefiners) return [];
    return [
      errorFinding(checkId, `the ${kind} will fail once its definer ${name}, a job's temporary user, is dropped`, fix),
    ];
  });
}

async function checkSessionsOfDroppedUsers(admin: DatabaseSession): Promise<readonly Finding[]> {
  const rows = await admin.query(
    `SELECT id FROM information_schema.processlist WHERE user NOT IN (SELECT user FROM mysql.user)
       AND user NOT IN ('system user', 'event_scheduler', 'unauthenticated user') ORDER BY 1`,
  );
  const ids = rows.map((row) => String(row['id']));
  return reportOpenSessionsOfDeletedUsers(ids, 'As an administrator, run KILL for each session.');
}

interface TestObject {
  readonly kind: 'view' | 'procedure';
  readonly name: string;
  readonly use: string;
}

/**
 * Creates a view and a procedure as the test user, as a migration would, and uses them after its lease is revoked. In
 * MariaDB and MySQL they run with their definer's privileges, and fail for all users once the definer is dropped.
 */
export async function checkMysqlObjectsSurviveRevocation(
  request: DatabaseDoctorRequest,
  testUser: LoggedInTestUser,
  findings: Finding[],
): Promise<void> {
  const { live, target, credential, session, rights } = testUser;
  const [schema] = rights.makes;
  if (request.expectation !== 'migration' || schema === undefined) return;
  if (keepsDefinersOnRevoke(live.revocation)) {
    // Testing this would leave a locked user behind.
    findings.push(
      okFinding(
        'definer',
        'a revoked user is locked instead of dropped while it is the definer of a view, trigger, routine or event',
      ),
    );
    return;
  }
  const quote = createIdentifierQuoter('mysql');
  const name = `${quote(schema)}.${quote(generateTestObjectName())}`;
  const testObjects: readonly (TestObject & { readonly make: string })[] = [
    { kind: 'view', name, make: `CREATE VIEW ${name} AS SELECT 1 AS one`, use: `SELECT * FROM ${name}` },
    { kind: 'procedure', name, make: `CREATE PROCEDURE ${name}() SELECT 1`, use: `CALL ${name}()` },
  ];
  const created: TestObject[] = [];
  for (const one of testObjects) if (await canExecuteSql(session, one.make)) created.push(one);
  if (created.length === 0) return;
  await revokeDatabaseLease(request.vault, credential.lease.id, { timeoutMs: TEST_REVOKE_TIMEOUT_MS }).catch(
    (error: unknown) => {
      // The revocation is retried and reported at the end.
      if (!isQuorateError(error, 'lease-unrevoked')) throw error;
    },
  );
  const secondCredential = await issueDatabaseCredential(request.vault, request.mount, request.role, {
    signal: request.signal,
  });
  try {
    const secondSession = await request.databases.open(target, secondCredential.username, secondCredential.password);
    try {
      const broken: string[] = [];
      for (const { kind, use } of created) if (!(await canExecuteSql(secondSession, use))) broken.push(kind);
      for (const { kind } of created) {
        if (!(await canExecuteSql(secondSession, `DROP ${kind.toUpperCase()} ${name}`)))
          findings.push(undroppedTestObjectWarning(kind, name));
      }
      findings.push(
        broken.length === 0
          ? okFinding(
              'definer',
              `every ${created.map(({ kind }) => kind).join(' and ')} that a dynamic user creates still works after the user is revoked`,
            )
          : warningFinding(
              'definer',
              `every ${broken.join(' and ')} that a dynamic user creates fails after the user is revoked`,
              DEFINER_FIX,
            ),
      );
    } finally {
      await secondSession.close();
    }
  } finally {
    secondCredential.password.wipe();
    await revokeDatabaseLease(request.vault, secondCredential.lease.id, { timeoutMs: TEST_REVOKE_TIMEOUT_MS });
  }
}

const DEFINER_FIX =
  'Use a role from quorate db setup, which locks a user that is a DEFINER instead of dropping it. Or use a permanent DEFINER or SQL SECURITY INVOKER in migrations.';
