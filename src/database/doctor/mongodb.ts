import type { DatabaseSession, DatabaseRow } from '../drivers/driver-interface.ts';
import { errorFinding, type Finding, warningFinding } from '../../core/diagnostic-finding.ts';
import { listMongodbSessions, readMongodbPrivileges } from '../mongodb-accounts.ts';
import { matchingPrivilegesFinding, type DatabaseRoleTemplateName, noExpectedPrivilegesWarning } from './privileges.ts';

const FIX_PREFIX = 'Check the roles in the creation statement:';

/** Compares the privileges that MongoDB reports for `database` with those expected of the role. */
export async function checkMongodbPrivileges(
  session: DatabaseSession,
  database: string,
  expectation: DatabaseRoleTemplateName | undefined,
): Promise<readonly Finding[]> {
  const { may, databases, hasCluster } = await readMongodbPrivileges(session);
  const [reads, writes, administers] = [may('find', database), may('insert', database), may('collMod', database)];
  const findings: Finding[] = [];
  const canManageUsers = ['createUser', 'grantRole', 'changePassword'].some(
    (one) => may(one, database) || may(one, 'admin'),
  );
  for (const [isGranted, privilege] of [
    [hasCluster, 'server-wide privileges'],
    [canManageUsers, 'user administration privileges'],
  ] as const) {
    if (isGranted)
      findings.push(
        errorFinding(
          'power',
          `the role has ${privilege}, which an application should not have`,
          `${FIX_PREFIX} remove the role that grants this privilege.`,
        ),
      );
  }
  const otherDatabases = databases
    .filter((one) => one !== database)
    .map((one) => (one === '*' ? 'every database' : one));
  if (otherDatabases.length > 0) {
    findings.push(
      warningFinding(
        'other-database',
        `the role also has access to ${otherDatabases.join(', ')}`,
        `${FIX_PREFIX} remove access that no job needs.`,
      ),
    );
  }
  const summary = `${reads ? 'reads' : 'does not read'}, ${writes ? 'writes' : 'does not write'} and ${administers ? 'administers' : 'does not administer'} ${database}`;
  if (expectation === undefined) return [...findings, noExpectedPrivilegesWarning(summary)];
  if (!reads)
    findings.push(errorFinding('read', 'the role should be able to read, but cannot', `${FIX_PREFIX} add read.`));
  if (expectation === 'read-only' && writes)
    findings.push(
      errorFinding('write', 'the role should be read-only, but can write', `${FIX_PREFIX} grant only read.`),
    );
  if (expectation !== 'read-only' && !writes)
    findings.push(
      errorFinding('write', 'the role should be able to write, but cannot', `${FIX_PREFIX} add readWrite.`),
    );
  if (expectation !== 'migration' && administers)
    findings.push(
      errorFinding(
        'ddl',
        'the role can administer the database, which only a role with the migration template should do',
        `${FIX_PREFIX} remove dbAdmin.`,
      ),
    );
  if (expectation === 'migration' && !administers)
    findings.push(errorFinding('ddl', 'the migration role cannot change collections', `${FIX_PREFIX} add dbAdmin.`));
  return findings.length > 0 ? findings : [matchingPrivilegesFinding(expectation, summary)];
}

/**
 * Lists the users.
 * @throws QuorateError `database-denied` if the session may not list them.
 */
export async function listMongodbUsers(session: DatabaseSession): Promise<readonly DatabaseRow[]> {
  const [row = {}] = await session.query(JSON.stringify({ usersInfo: 1 }));
  const usersWithSessions = new Set((await listMongodbSessions(session)).map(({ user }) => user));
  return (row['users'] as readonly { readonly user: string }[]).map(({ user: name }) => ({
    ...{ name, opens: true, busy: usersWithSessions.has(name) },
  }));
}

/** Drops a user. MongoDB users own no objects. */
export async function dropMongodbUser(session: DatabaseSession, name: string): Promise<'dropped'> {
  await session.query(JSON.stringify({ dropUser: name }));
  return 'dropped';
}
