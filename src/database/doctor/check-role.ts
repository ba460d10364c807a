import { isQuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import type { DatabaseSession, DatabaseAddress, DatabaseEngine } from '../drivers/driver-interface.ts';
import { requiresClientCertificate, withMongodbAuthSource } from '../database-address.ts';
import { type DatabaseConnectionConfig, getEnableScramCommand, readDatabaseConnection } from '../connection.ts';
import { openDatabaseSessionMonitor } from '../verify-user-revoked.ts';
import { keepsDefinersOnRevoke } from '../mysql-accounts.ts';
import {
  type DatabaseCredential,
  type DatabaseLeaseSummary,
  issueDatabaseCredential,
  listDatabaseLeases,
  revokeDatabaseLease,
} from '../lease.ts';
import { checkLeaseBacklog, checkTokenLifetimes, checkRoleTtls, measureOwnTokenLifetime } from './ttl-checks.ts';
import {
  findDynamicUsers,
  findLeaseShortages,
  reportUserLeases,
  type DynamicDatabaseUser,
  getConnectionUsernamePattern,
  filterOrphanedUsers,
} from './orphaned-users.ts';
import { checkRevocationOfTableOwner, buildPostgresqlChecks } from './postgresql.ts';
import { checkMysqlObjectsSurviveRevocation, buildMysqlChecks } from './mysql.ts';
import { checkMongodbPrivileges } from './mongodb.ts';
import { checkRedisPrivileges } from './redis.ts';
import {
  type DatabaseDoctorRequest,
  type LoggedInTestUser,
  readDatabaseRole,
  TEST_REVOKE_TIMEOUT_MS,
} from './check-helpers.ts';
import { evaluateSqlPrivileges, probeSqlPrivileges } from './privileges.ts';

interface DatabaseRoleReport {
  readonly findings: readonly Finding[];
  /** Users with neither a lease nor a session, which can be dropped. */
  readonly droppable: readonly DynamicDatabaseUser[];
  readonly target: DatabaseAddress;
}

/**
 * Issues a credential for the role, logs in, probes its privileges, revokes it and verifies the revocation. Then looks
 * for leftovers of earlier credentials. Problems with the role are returned as findings.
 * @throws QuorateError as `readDatabaseRole` and `readDatabaseConnection`; `database-denied`, `database-failed` or
 * `database-unreachable` if the test was cut short, and `lease-unrevoked` if the credential then could not be revoked;
 * `cancelled`, or `credential-reply-lost` if cancelled during a credential request.
 */
export async function checkDatabaseRole(request: DatabaseDoctorRequest): Promise<DatabaseRoleReport> {
  const { vault, mount, role, jobLengthSeconds, signal } = request;
  const live = await readDatabaseRole(vault, mount, role, signal);
  const connection = await readDatabaseConnection(vault, mount, live.connection, { signal });
  const target = await request.target(connection);
  const userTarget = withMongodbAuthSource(target, live.creation);
  const tokenLifetime = await measureOwnTokenLifetime(vault, jobLengthSeconds ?? live.defaultTtlSeconds, { signal });
  const findings: Finding[] = [
    ...checkRoleTtls(live, jobLengthSeconds),
    ...checkTokenLifetimes([tokenLifetime, ...request.logins], live, jobLengthSeconds),
  ];
  const scramCommand = getEnableScramCommand(connection);
  if (scramCommand !== undefined) {
    const text = "the database receives new users' passwords in plaintext and may log them";
    findings.push(warningFinding('password-log', text, scramCommand));
  }
  // List the users before issuing a credential, in case the administrator's password is mistyped.
  let users = await listDynamicUsers(request, connection, target);
  const credential = await issueTestCredential(request, findings);
  if (credential !== undefined) {
    try {
      const session = await logInAsTestUser(request, { live, target: userTarget, credential }, findings);
      if (session !== undefined) {
        try {
          if (target.engine === 'redis') {
            findings.push(...(await checkRedisPrivileges(session, request.expectation)));
          } else if (target.engine === 'mongodb') {
            findings.push(...(await checkMongodbPrivileges(session, userTarget.database, request.expectation)));
          } else {
            const rights = await probeSqlPrivileges(session, target.engine);
            findings.push(...evaluateSqlPrivileges(rights, request.expectation));
            users ??= await listDynamicUsers(request, connection, target, session);
            findings.push(...(await checkDatabaseServer(request, connection, { live, target, credential, session })));
            const checkOwnedObjects =
              target.engine === 'postgresql' ? checkRevocationOfTableOwner : checkMysqlObjectsSurviveRevocation;
            await checkOwnedObjects(request, { live, target, credential, session, rights }, findings);
          }
        } finally {
          await session.close();
        }
      }
      await checkRevocation(request, { target: userTarget, credential, hasEntered: session !== undefined }, findings);
    } catch (error) {
      // Revoke the test credential before reporting any error.
      await revokeDatabaseLease(vault, credential.lease.id, { timeoutMs: TEST_REVOKE_TIMEOUT_MS });
      throw error;
    } finally {
      credential.password.wipe();
    }
  }
  // The test user's lease has been revoked, and `checkRevocation` has reported on that user.
  const otherUsers = users?.filter(({ name }) => name !== credential?.username);
  const droppable = await checkLeasesAndOrphans(request, connection, otherUsers, findings);
  return { findings, droppable, target };
}

async function issueTestCredential(
  { vault, mount, role, signal }: DatabaseDoctorRequest,
  findings: Finding[],
): Promise<DatabaseCredential | undefined> {
  try {
    const credential = await issueDatabaseCredential(vault, mount, role, { signal });
    findings.push(okFinding('issue', `the server created ${credential.username}`));
    return credential;
  } catch (error) {
    if (!isQuorateError(error) || error.code === 'denied' || signal.aborted) throw error;
    findings.push(errorFinding('issue', error.message, error.hint));
    return undefined;
  }
}

async function logInAsTestUser(
  { databases }: DatabaseDoctorRequest,
  { live, target, credential: { username, password } }: Omit<LoggedInTestUser, 'session' | 'rights'>,
  findings: Finding[],
): Promise<DatabaseSession | undefined> {
  try {
    const session = await databases.open(target, username, password);
    findings.push(okFinding('login', 'the test user can log in to the database'));
    return session;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    if (error.code === 'database-denied' && requiresClientCertificate(live.creation)) {
      const text = "the role's users need a client certificate, and quorate has none: skipped the remaining checks";
      findings.push(
        warningFinding('login', text, 'To give programs a client certificate, set ssl-cert and ssl-key in ~/.my.cnf.'),
      );
      return undefined;
    }
    const fix =
      `${error.hint ?? ''} If this machine reaches the database at another address, pass it with --target.`.trim();
    findings.push(errorFinding('login', error.message, fix));
    return undefined;
  }
}

/**
 * Checks for obstacles to revoking the role's users, and for leftovers of earlier users. Changes nothing. A check that
 * the database does not allow, as on some managed databases, becomes a warning.
 * @throws QuorateError `database-unreachable`, `database-timeout`.
 */
async function checkDatabaseServer(
  { databases, admin, expectation }: DatabaseDoctorRequest,
  connection: DatabaseConnectionConfig,
  { live, target, credential, session }: Omit<LoggedInTestUser, 'rights'>,
): Promise<readonly Finding[]> {
  const administrator = await admin?.(target);
  const checks = (target.engine === 'postgresql' ? buildPostgresqlChecks : buildMysqlChecks)({
    session,
    admin: administrator,
    migrates: expectation === 'migration',
    keepsDefiners: keepsDefinersOnRevoke(live.revocation),
    openOther: (database) => databases.open({ ...target, database }, credential.username, credential.password),
    pattern: getConnectionUsernamePattern(connection, target.engine),
  });
  const findings: Finding[] = [];
  try {
    for (const [subject, check] of Object.entries(checks)) {
      try {
        findings.push(...(await check()));
      } catch (error) {
        if (!isQuorateError(error, 'database-denied') && !isQuorateError(error, 'database-failed')) throw error;
        findings.push(
          warningFinding(
            'unseen',
            `${subject} could not be checked: ${error.message}`,
            'Name a database administrator with --admin.',
          ),
        );
      }
    }
    return findings;
  } finally {
    await administrator?.close();
  }
}

/** Hints on how to terminate the sessions that stay open after their user is dropped. */
const TERMINATE_SESSION_HINTS: Readonly<Record<DatabaseEngine, string>> = {
  postgresql:
    "The revocation statements need SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}' before DROP ROLE, like those of quorate db setup.",
  mysql:
    "In MariaDB, the revocation statements need KILL HARD CONNECTION USER '{{name}}'@'%', like those of quorate db setup. In MySQL, the connection's account also needs CONNECTION_ADMIN: see quorate db setup FILE --account-sql.",
  redis: "Check whether this database version closes a deleted user's sessions.",
  // Observed on MongoDB 8.0, for both open sessions and new logins.
  mongodb:
    'Another mongos accepts a dropped user for up to 30 s: lower its userCacheInvalidationIntervalSecs, or use the same mongos as the Vault server.',
};

interface RevocationCheckRequest {
  readonly target: DatabaseAddress;
  readonly credential: DatabaseCredential;
  /** Whether the user could log in before the revocation. If not, a rejection afterwards proves nothing. */
  readonly hasEntered: boolean;
}

async function checkRevocation(
  { vault, databases }: DatabaseDoctorRequest,
  { target, credential, hasEntered }: RevocationCheckRequest,
  findings: Finding[],
): Promise<void> {
  const monitor = await openDatabaseSessionMonitor(databases, target, credential);
  try {
    const { tries } = await revokeDatabaseLease(vault, credential.lease.id, { timeoutMs: TEST_REVOKE_TIMEOUT_MS });
    findings.push(
      okFinding('revoke', tries === 1 ? 'the lease is revoked' : `the lease is revoked, after ${tries} attempts`),
    );
  } catch (error) {
    if (!isQuorateError(error, 'lease-unrevoked')) throw error;
    findings.push(
      errorFinding(
        'revoke',
        error.message,
        `${error.hint ?? ''} Check that the role's revocation statements undo its creation statements.`,
      ),
    );
  }
  const { login, session } = await monitor.ask();
  if (login === 'accepted') {
    findings.push(
      errorFinding('gone', 'the revoked user can still log in', "Make the role's revocation statements drop the user."),
    );
  } else if (login === 'unknown' && hasEntered) {
    findings.push(
      warningFinding('gone', 'could not determine whether the database rejects the revoked user', 'Try again.'),
    );
  } else if (hasEntered) {
    findings.push(okFinding('gone', 'the database rejects the revoked user'));
  }
  if (session === 'open') {
    findings.push(
      errorFinding(
        'session',
        'an existing session stays open after the revocation',
        TERMINATE_SESSION_HINTS[target.engine],
      ),
    );
  }
}

/**
 * Lists the connection's dynamic users. Returns undefined if no session may list users, or their names cannot be
 * recognised. In PostgreSQL, every user can list all user names.
 */
async function listDynamicUsers(
  { admin }: DatabaseDoctorRequest,
  connection: DatabaseConnectionConfig,
  target: DatabaseAddress,
  session?: DatabaseSession,
): Promise<readonly DynamicDatabaseUser[] | undefined> {
  const pattern = getConnectionUsernamePattern(connection, target.engine);
  if (pattern === undefined) return undefined;
  if (session !== undefined && target.engine === 'postgresql') return findDynamicUsers(session, target.engine, pattern);
  if (admin === undefined) return undefined;
  const adminSession = await admin(target);
  try {
    return await findDynamicUsers(adminSession, target.engine, pattern);
  } finally {
    await adminSession.close();
  }
}

/**
 * Checks for overdue leases and orphaned users. The users were listed before the leases, so a just-created user's lease
 * is already listed.
 */
async function checkLeasesAndOrphans(
  request: DatabaseDoctorRequest,
  connection: DatabaseConnectionConfig,
  users: readonly DynamicDatabaseUser[] | undefined,
  findings: Finding[],
): Promise<readonly DynamicDatabaseUser[]> {
  const { vault, mount, admin, signal } = request;
  const leases = await listDatabaseLeases(vault, mount, [], { signal }).catch((error: unknown) => {
    if (!isQuorateError(error, 'denied')) throw error;
    findings.push(
      warningFinding(
        'lease',
        'this token may not list leases, so overdue leases and orphaned users were not checked',
        error.hint,
      ),
    );
    return undefined;
  });
  if (leases === undefined) return [];
  findings.push(...checkLeaseBacklog(leases));
  if (users === undefined) {
    const { engine = 'postgresql' } = connection.target ?? {};
    findings.push(
      warningFinding(
        'user',
        'the check for database users without a lease was skipped',
        admin === undefined && (engine === 'mysql' || getConnectionUsernamePattern(connection, engine) !== undefined)
          ? 'Use --admin to name a database administrator who can list users.'
          : "The connection's username template has no timestamp, which this check needs. Run quorate db setup to update the template.",
      ),
    );
    return [];
  }
  const orphans = filterOrphanedUsers(users, leases, Date.now() / 1000);
  const shortages = findLeaseShortages(
    users.filter((user) => !orphans.includes(user)),
    await omitLeasesOfOtherConnections(request, connection, leases),
  );
  findings.push(...reportUserLeases({ users, orphans, shortages }, connection));
  return orphans.filter(({ hasSession }) => !hasSession);
}

/** Keeps the leases of a role that was deleted or cannot be read, because they may belong to the connection. */
async function omitLeasesOfOtherConnections(
  { vault, mount, signal }: DatabaseDoctorRequest,
  { name }: DatabaseConnectionConfig,
  leases: readonly DatabaseLeaseSummary[],
): Promise<readonly DatabaseLeaseSummary[]> {
  const otherRoles = new Set<string>();
  for (const role of new Set(leases.map((one) => one.role))) {
    const response = await vault.request('GET', `${mount}/roles/${role}`, undefined, { signal });
    if (response.status === 200 && getResponseData(response)['db_name'] !== name) otherRoles.add(role);
  }
  return leases.filter(({ role }) => !otherRoles.has(role));
}
