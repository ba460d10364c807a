import { isQuorateError } from '../../core/errors.ts';
import { fault, type Finding, ok, warning } from '../../core/finding.ts';
import type { DatabaseSession, DatabaseTarget, Engine } from '../drivers/database.ts';
import { demandsCertificate, placeOfUsers } from '../target.ts';
import { type Connection, hidePasswords, readConnection } from '../connection.ts';
import { openWitness } from '../verify-revoked.ts';
import { keepsDefiners } from '../mysql-accounts.ts';
import { type Credential, issue, listLeases, revoke } from '../lease.ts';
import { judgeLeases, judgeLogins, judgeTimes, ownLife } from './times.ts';
import { findMadeUsers, judgeOrphans, type MadeUser, namesOf, orphansAmong } from './orphans.ts';
import { leaveOwnTable, postgresqlChecks } from './postgresql.ts';
import { leaveOwnView, mysqlChecks } from './mysql.ts';
import { examineDocuments } from './mongodb.ts';
import { examineKeys } from './redis.ts';
import { type ExamineRequest, type Probe, readRole, REVOKE_TIMEOUT } from './request.ts';
import { judgeRights, tryRights } from './rights.ts';

interface Examined {
  readonly findings: readonly Finding[];
  /** Those that have neither a lease nor a session: they can be dropped. */
  readonly droppable: readonly MadeUser[];
  readonly target: DatabaseTarget;
}

/**
 * Makes a credential of the role, logs in with it, tries what it can do, revokes it and sees that it is gone; then looks
 * for what earlier ones have left.
 * @throws QuorateError as `readRole` and `readConnection`; `database-denied`, `database-failed` and
 *   `database-unreachable` where trying it ended early, `lease-unrevoked` when the credential then stayed;
 *   `cancelled`, or `credential-reply-lost` when that came while one was made. What is wrong with the role is in the
 *   findings.
 */
export async function examineRole(request: ExamineRequest): Promise<Examined> {
  const { caller, mount, role, jobLength, signal } = request;
  const live = await readRole(caller, mount, role, signal);
  const connection = await readConnection(caller, mount, live.connection, { signal });
  const target = await request.target(connection);
  const place = placeOfUsers(target, live.creation);
  const own = await ownLife(caller, jobLength ?? live.defaultTtl, { signal });
  const findings: Finding[] = [
    ...judgeTimes(live, jobLength),
    ...judgeLogins([own, ...request.logins], live, jobLength),
  ];
  const hiding = hidePasswords(connection);
  if (hiding !== undefined) {
    const text = "the database receives new users' passwords in plaintext and may log them";
    findings.push(warning('password-log', text, hiding));
  }
  // Before anything is made: an administrator's password may be mistyped.
  let users = await madeUsers(request, connection, target);
  const credential = await make(request, findings);
  if (credential !== undefined) {
    try {
      const session = await enter(request, { live, target: place, credential }, findings);
      if (session !== undefined) {
        try {
          if (target.engine === 'redis') {
            findings.push(...(await examineKeys(session, request.expectation)));
          } else if (target.engine === 'mongodb') {
            findings.push(...(await examineDocuments(session, place.database, request.expectation)));
          } else {
            const rights = await tryRights(session, target.engine);
            findings.push(...judgeRights(rights, request.expectation));
            users ??= await madeUsers(request, connection, target, session);
            findings.push(...(await examineServer(request, connection, { live, target, credential, session })));
            const leaveOwn = target.engine === 'postgresql' ? leaveOwnTable : leaveOwnView;
            await leaveOwn(request, { live, target, credential, session, rights }, findings);
          }
        } finally {
          await session.close();
        }
      }
      await end(request, { target: place, credential, hasEntered: session !== undefined }, findings);
    } catch (error) {
      // Whatever could not be found out: the credential goes before anything is said.
      await revoke(caller, credential.lease.id, { timeoutMs: REVOKE_TIMEOUT });
      throw error;
    } finally {
      credential.password.wipe();
    }
  }
  const droppable = await lookForLeftovers(request, connection, users, findings);
  return { findings, droppable, target };
}

async function make(
  { caller, mount, role, signal }: ExamineRequest,
  findings: Finding[],
): Promise<Credential | undefined> {
  try {
    const credential = await issue(caller, mount, role, { signal });
    findings.push(ok('issue', `the server created ${credential.username}`));
    return credential;
  } catch (error) {
    if (!isQuorateError(error) || error.code === 'denied' || signal.aborted) throw error;
    findings.push(fault('issue', error.message, error.hint));
    return undefined;
  }
}

async function enter(
  { databases }: ExamineRequest,
  { live, target, credential: { username, password } }: Omit<Probe, 'session' | 'rights'>,
  findings: Finding[],
): Promise<DatabaseSession | undefined> {
  try {
    const session = await databases.open(target, username, password);
    findings.push(ok('login', 'the test user can log in to the database'));
    return session;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    if (error.code === 'database-denied' && demandsCertificate(live.creation)) {
      const text = "the role's users need a client certificate, and quorate has none: skipped the remaining checks";
      findings.push(warning('login', text, 'For programs, set ssl-cert and ssl-key in ~/.my.cnf.'));
      return undefined;
    }
    const fix =
      `${error.hint ?? ''} If this machine reaches the database at another address, pass it with --target.`.trim();
    findings.push(fault('login', error.message, fix));
    return undefined;
  }
}

/**
 * What could keep the role's users from being revoked, and what earlier ones have left. Changes nothing. Managed databases
 * do not show everything to everybody: then that is a warning.
 * @throws QuorateError `database-unreachable`, `database-timeout`.
 */
async function examineServer(
  { databases, admin, expectation }: ExamineRequest,
  connection: Connection,
  { live, target, credential, session }: Omit<Probe, 'rights'>,
): Promise<readonly Finding[]> {
  const administrator = await admin?.(target);
  const checks = (target.engine === 'postgresql' ? postgresqlChecks : mysqlChecks)({
    session,
    admin: administrator,
    migrates: expectation === 'migration',
    keepsDefiners: keepsDefiners(live.revocation),
    openOther: (database) => databases.open({ ...target, database }, credential.username, credential.password),
    pattern: namesOf(connection, target.engine),
  });
  const findings: Finding[] = [];
  try {
    for (const [what, check] of Object.entries(checks)) {
      try {
        findings.push(...(await check()));
      } catch (error) {
        if (!isQuorateError(error, 'database-denied') && !isQuorateError(error, 'database-failed')) throw error;
        findings.push(
          warning(
            'unseen',
            `${what} could not be checked: ${error.message}`,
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

/** What ends sessions, which no engine does by itself when their user is dropped. */
const ENDING: Readonly<Record<Engine, string>> = {
  postgresql:
    "The revocation statements need SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}' before DROP ROLE, like those of quorate db setup.",
  mysql:
    "In MariaDB, the revocation statements need KILL HARD CONNECTION USER '{{name}}'@'%', like those of quorate db setup. In MySQL, the connection's account also needs CONNECTION_ADMIN: see quorate db setup FILE --account-sql.",
  redis: "Check whether this database version closes a deleted user's sessions.",
  // Observed on MongoDB 8.0: sessions and logins alike.
  mongodb:
    'Another mongos accepts a dropped user for up to 30 s: lower its userCacheInvalidationIntervalSecs, or use the same mongos as the Vault server.',
};

interface Ending {
  readonly target: DatabaseTarget;
  readonly credential: Credential;
  /** Without that a refusal proves nothing. */
  readonly hasEntered: boolean;
}

async function end(
  { caller, databases }: ExamineRequest,
  { target, credential, hasEntered }: Ending,
  findings: Finding[],
): Promise<void> {
  const witness = await openWitness(databases, target, credential);
  try {
    const { tries } = await revoke(caller, credential.lease.id, { timeoutMs: REVOKE_TIMEOUT });
    findings.push(ok('revoke', tries === 1 ? 'the lease is revoked' : `the lease is revoked, after ${tries} attempts`));
  } catch (error) {
    if (!isQuorateError(error, 'lease-unrevoked')) throw error;
    findings.push(
      fault(
        'revoke',
        error.message,
        `${error.hint ?? ''} Check that the role's revocation statements undo its creation statements.`,
      ),
    );
  }
  const { login, session } = await witness.ask();
  if (login === 'accepted') {
    findings.push(
      fault('gone', 'the revoked user can still log in', "Make the role's revocation statements drop the user."),
    );
  } else if (login === 'unknown' && hasEntered) {
    findings.push(warning('gone', 'could not determine whether the database rejects the revoked user', 'Try again.'));
  } else if (hasEntered) {
    findings.push(ok('gone', 'the database rejects the revoked user'));
  }
  if (session === 'open') {
    findings.push(fault('session', 'an existing session stays open after the revocation', ENDING[target.engine]));
  }
}

/** Undefined where nobody may look, or the names tell nothing. Every user of PostgreSQL sees the names of all. */
async function madeUsers(
  { admin }: ExamineRequest,
  connection: Connection,
  target: DatabaseTarget,
  session?: DatabaseSession,
): Promise<readonly MadeUser[] | undefined> {
  const pattern = namesOf(connection, target.engine);
  if (pattern === undefined) return undefined;
  if (session !== undefined && target.engine === 'postgresql') return findMadeUsers(session, target.engine, pattern);
  if (admin === undefined) return undefined;
  const own = await admin(target);
  try {
    return await findMadeUsers(own, target.engine, pattern);
  } finally {
    await own.close();
  }
}

/** The users were listed before the leases are: one whose lease was just issued has it by now. */
async function lookForLeftovers(
  { caller, mount, admin, signal }: ExamineRequest,
  connection: Connection,
  users: readonly MadeUser[] | undefined,
  findings: Finding[],
): Promise<readonly MadeUser[]> {
  const leases = await listLeases(caller, mount, [], { signal }).catch((error: unknown) => {
    if (!isQuorateError(error, 'denied')) throw error;
    findings.push(
      warning(
        'lease',
        'this token may not list leases, so overdue leases and orphaned users were not checked',
        error.hint,
      ),
    );
    return undefined;
  });
  if (leases === undefined) return [];
  findings.push(...judgeLeases(leases));
  if (users === undefined) {
    const { engine = 'postgresql' } = connection.target ?? {};
    findings.push(
      warning(
        'user',
        'users without a lease were not checked',
        admin === undefined && (engine === 'mysql' || namesOf(connection, engine) !== undefined)
          ? 'Use --admin to name a database administrator who can list users.'
          : "This connection's user names contain no creation time. Run quorate db setup to set a username template that does.",
      ),
    );
    return [];
  }
  const orphans = orphansAmong(users, leases, Date.now() / 1000);
  findings.push(...judgeOrphans(orphans, connection));
  return orphans.filter(({ hasSession }) => !hasSession);
}
