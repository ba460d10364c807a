import { omitUndefined } from '../core/omit-undefined.ts';
import { setTimeout as pause } from 'node:timers/promises';
import { randomBytes } from 'node:crypto';
import { isQuorateError, QuorateError } from '../core/errors.ts';
import type {
  DatabaseConnector,
  DatabaseSession,
  DatabaseAddress,
  DatabaseEngine,
} from './drivers/driver-interface.ts';
import type { DatabaseCredential } from './lease.ts';

/** The result of checking a revocation in the database itself. */
export interface DatabaseRevocationCheck {
  /** The result of logging in with the revoked credential. `unknown`: the database gave no answer. */
  readonly login: 'refused' | 'accepted' | 'unknown';
  /**
   * The state of a session that was open at the revocation. `none`: the credential had no session left. MySQL sessions
   * stay open if the connection's account may not kill them (CONNECTION_ADMIN).
   */
  readonly session: 'ended' | 'open' | 'none' | 'unknown';
  /** The reason for an unknown or unexpected result. */
  readonly cause?: string;
}

/** A session opened with the credential before its revocation, to see whether the revocation terminates it. */
interface SessionMonitor {
  ask(): Promise<DatabaseRevocationCheck>;
}

const LOGIN_TIMEOUT_MS = 5_000;
const MAX_SESSION_CHECKS = 10;
const POLL_INTERVAL_MS = 200;

/** Opens a session to monitor. Never throws: a failed login is reported by `ask`. */
export async function openDatabaseSessionMonitor(
  databases: DatabaseConnector,
  target: DatabaseAddress,
  credential: DatabaseCredential,
): Promise<SessionMonitor> {
  const { username } = credential;
  const password = credential.password.clone();
  const logIn = (): Promise<DatabaseSession> =>
    databases.open(target, username, password, {
      loginTimeoutMs: LOGIN_TIMEOUT_MS,
      statementTimeoutMs: LOGIN_TIMEOUT_MS,
    });
  let stateWithoutSession: 'none' | 'unknown' = 'unknown';
  const session = await logIn().catch((error: unknown) => {
    if (isQuorateError(error, 'database-denied')) stateWithoutSession = 'none';
    return undefined;
  });
  return {
    async ask() {
      try {
        const sessionState =
          session === undefined
            ? stateWithoutSession
            : await pollSessionState(session, LIVENESS_QUERIES[target.engine]);
        return { session: sessionState, login: (await testDatabaseLogin(logIn)).login };
      } finally {
        password.wipe();
        await session?.close();
      }
    },
  };
}

/**
 * Queries that test whether a session is still open. MongoDB keeps the connection but deauthenticates it, so its query
 * needs authentication.
 */
const LIVENESS_QUERIES: Readonly<Record<DatabaseEngine, string>> = {
  postgresql: 'SELECT 1',
  mysql: 'SELECT 1',
  redis: 'PING',
  mongodb: '{"listDatabases":1,"nameOnly":true}',
};

/** Returns a session's state. Polls several times, because a session ends shortly after it is told to terminate. */
async function pollSessionState(session: DatabaseSession, query: string): Promise<DatabaseRevocationCheck['session']> {
  for (let tries = 1; tries <= MAX_SESSION_CHECKS; tries += 1) {
    try {
      await session.query(query);
    } catch (error) {
      return isQuorateError(error, 'database-timeout') ? 'unknown' : 'ended';
    }
    await pause(POLL_INTERVAL_MS);
  }
  return 'open';
}

/** Tests whether the database accepts a login. Throws only on a bug. */
export async function testDatabaseLogin(
  logIn: () => Promise<DatabaseSession>,
): Promise<Pick<DatabaseRevocationCheck, 'login' | 'cause'>> {
  try {
    await (await logIn()).close();
    return { login: 'accepted' };
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === 'database-denied') return { login: 'refused' };
    // `database-failed`: the login was accepted, but the named database does not exist.
    return { login: error.code === 'database-failed' ? 'accepted' : 'unknown', cause: error.message };
  }
}

/** Short, because a pooler without a free connection makes statements wait. */
const STATEMENT_TIMEOUT_MS = 2_000;
const SESSION_TRIES = 10;
const SESSION_POLL_INTERVAL_MS = 100;

/** A session of the dynamic user, with which the user disables itself and checks what remains after the revocation. */
export interface DynamicUserSession {
  /**
   * Disables the user's password and terminates its other sessions, so that a program that keeps reconnecting gets no
   * new session during the revocation.
   * @returns whether both succeeded. Never throws.
   */
  closeLogin(): Promise<boolean>;
  /** Lists the user's objects, as `findOwnedObjects`. Call it before `closeLogin`. Empty if the query fails. */
  owned(): Promise<readonly OwnedDatabaseObjects[]>;
  /** Checks the login and the sessions after the revocation, and closes this session. Never throws. */
  ask(): Promise<DatabaseRevocationCheck>;
  close(): Promise<void>;
}

/**
 * Logs in and runs a query, because poolers accept a login before contacting the database.
 * @throws as `DatabaseConnector.open`.
 */
export async function openAndTestDatabaseSession(
  databases: DatabaseConnector,
  target: DatabaseAddress,
  { username, password }: DatabaseCredential,
): Promise<DatabaseSession> {
  const session = await databases.open(target, username, password, {
    loginTimeoutMs: LOGIN_TIMEOUT_MS,
    statementTimeoutMs: STATEMENT_TIMEOUT_MS,
  });
  try {
    await session.query(LIVENESS_QUERIES[target.engine]);
    return session;
  } catch (error) {
    await session.close();
    throw error;
  }
}

/**
 * Logs in as the dynamic user.
 * @throws QuorateError as `DatabaseConnector.open`.
 */
export async function openDynamicUserSession(
  databases: DatabaseConnector,
  target: DatabaseAddress,
  credential: DatabaseCredential,
): Promise<DynamicUserSession> {
  const { engine } = target;
  const session = await openAndTestDatabaseSession(databases, target, credential);
  const password = credential.password.clone();
  const close = async (): Promise<void> => {
    password.wipe();
    await session.close();
  };
  /** Terminates and counts the user's other sessions. Throws if this session itself has ended. */
  const terminateAndCountOthers = async (): Promise<number | undefined> => {
    for (let tries = 1; ; tries += 1) {
      const count = await countOtherSessions(session, engine);
      if (count === 0 || tries === SESSION_TRIES) return count;
      // A terminated session takes a moment to end, and one that was still logging in appears only now.
      await terminateOtherSessions(session, engine);
      await pause(SESSION_POLL_INTERVAL_MS);
    }
  };
  let isLoginClosed = false;
  return {
    close,
    async closeLogin() {
      try {
        const isClosed = await dropPassword(session, engine, `${randomBytes(24).toString('base64url')}-aA1`);
        await terminateOtherSessions(session, engine);
        isLoginClosed = (await terminateAndCountOthers()) === 0 && isClosed;
      } catch {
        isLoginClosed = false;
      }
      return isLoginClosed;
    },
    owned: () => findOwnedObjects({ databases, target, session, as: credential }, credential.username).catch(() => []),
    async ask() {
      try {
        const { session: sessionState, cause } = await checkRemainingSessions(terminateAndCountOthers);
        await terminateOwnSession(session, engine).catch(() => undefined);
        const login = await testDatabaseLogin(() =>
          openAndTestDatabaseSession(databases, target, { ...credential, password }),
        );
        // A pooler that lost its connection makes the query time out. The user had no other session, so none remains.
        if (sessionState === 'unknown' && isLoginClosed && login.login === 'refused')
          return { session: 'none', login: 'refused' };
        const reason = cause ?? login.cause;
        return { session: sessionState, login: login.login, ...omitUndefined({ cause: reason }) };
      } finally {
        await close();
      }
    },
  };
}

type State = Pick<DatabaseRevocationCheck, 'session' | 'cause'>;

/** Returns the state of the user's sessions. The revocation may have terminated this session too, or left it open. */
async function checkRemainingSessions(terminateAndCountOthers: () => Promise<number | undefined>): Promise<State> {
  try {
    return { session: (await terminateAndCountOthers()) === 0 ? 'none' : 'open' };
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return error.code === 'database-timeout' ? { session: 'unknown', cause: error.message } : { session: 'ended' };
  }
}

/*
 * The helpers below use only a user's privileges over itself, regardless of what Vault or an administrator may do: it
 * can remove its own password and terminate its own sessions. Each is one statement, so that it works through a pooler
 * that gives every statement a different session. Observed on PostgreSQL 15 and MariaDB 10.11. Redis users have no such
 * privileges, but Redis closes their sessions when they are deleted.
 */

/** A SQL condition for the current user's other sessions, which works even after its role is dropped. */
const PG_OTHER_SESSIONS_SQL =
  'usesysid = (SELECT usesysid FROM pg_stat_activity WHERE pid = pg_backend_pid()) AND pid <> pg_backend_pid()';

/** Wraps SQL to run as the user itself. While acting as its group, a role has no privileges over itself. */
const wrapAsSessionUser = (sql: string): string => `DO $$ BEGIN SET LOCAL ROLE NONE; ${sql} END $$`;

/**
 * A SQL condition for the current user's other sessions. The host follows the last @. Other users' sessions are visible
 * only with PROCESS.
 */
const MYSQL_OTHER_SESSIONS_SQL =
  "user = LEFT(USER(), CHAR_LENGTH(USER()) - CHAR_LENGTH(SUBSTRING_INDEX(USER(), '@', -1)) - 1) AND id <> CONNECTION_ID()";

const COUNT_SESSIONS_SQL: Readonly<Partial<Record<DatabaseEngine, string>>> = {
  postgresql: `SELECT count(*) AS others FROM pg_stat_activity WHERE ${PG_OTHER_SESSIONS_SQL}`,
  mysql: `SELECT count(*) AS others FROM information_schema.processlist WHERE ${MYSQL_OTHER_SESSIONS_SQL}`,
};

/**
 * Counts the user's other sessions that it can see.
 * @throws as `DatabaseSession.query`, if this session has ended.
 */
export async function countOtherSessions(session: DatabaseSession, engine: DatabaseEngine): Promise<number> {
  const [row] = await session.query(COUNT_SESSIONS_SQL[engine] ?? LIVENESS_QUERIES[engine]);
  return Number(row?.['others'] ?? 0);
}

/**
 * Terminates the user's other sessions.
 * @throws as `DatabaseSession.query`.
 */
async function terminateOtherSessions(session: DatabaseSession, engine: DatabaseEngine): Promise<void> {
  if (engine === 'postgresql') {
    await session.query(
      wrapAsSessionUser(`PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE ${PG_OTHER_SESSIONS_SQL};`),
    );
  } else if (engine === 'mysql') {
    const rows = await session.query(`SELECT id FROM information_schema.processlist WHERE ${MYSQL_OTHER_SESSIONS_SQL}`);
    // A session may already have ended.
    for (const { id } of rows) await session.query(`KILL ${BigInt(String(id)).toString()}`).catch(() => undefined);
  }
}

/**
 * Terminates this session in the database itself. Closing it would only return it to a pooler, which would reuse it for
 * the next login.
 * @throws as `DatabaseSession.query` on a lost connection.
 */
async function terminateOwnSession(session: DatabaseSession, engine: DatabaseEngine): Promise<void> {
  if (engine === 'postgresql')
    await session.query(wrapAsSessionUser('PERFORM pg_terminate_backend(pg_backend_pid());'));
}

/**
 * Removes or randomises the user's password.
 * @returns false if the database does not support that.
 * @throws as `DatabaseSession.query`.
 */
async function dropPassword(
  session: DatabaseSession,
  engine: DatabaseEngine,
  randomPassword: string,
): Promise<boolean> {
  if (engine === 'postgresql') {
    await session.query(wrapAsSessionUser("EXECUTE format('ALTER ROLE %I PASSWORD NULL', session_user);"));
  } else if (engine === 'mysql') {
    // MySQL takes the password, and MariaDB its hash. In both, an account without a password would accept logins.
    await session.query('SET PASSWORD = /*M! PASSWORD( */ ? /*M! ) */', [randomPassword]);
  } else {
    return false;
  }
  return true;
}

/** A PostgreSQL user's objects in one database. */
export interface OwnedDatabaseObjects {
  readonly database: string;
  /** The first few objects as PostgreSQL describes them, such as `table export`. Empty if they could not be read. */
  readonly objects: readonly string[];
}

const MAX_LISTED_OBJECTS = 5;
const USER_DEPENDENCIES_SQL =
  "refclassid = 'pg_authid'::regclass AND refobjid = (SELECT oid FROM pg_roles WHERE rolname = $1)";

/** An open database session, with the credential to open further ones. */
export interface DatabaseAccess {
  readonly databases: DatabaseConnector;
  readonly target: DatabaseAddress;
  readonly session: DatabaseSession;
  readonly as: Pick<DatabaseCredential, 'username' | 'password'>;
}

/**
 * Finds the objects and privileges, in any database, that prevent PostgreSQL from dropping `username`. Any user may
 * query them. Empty for other database types, which drop a user regardless.
 * @throws as `DatabaseSession.query`.
 */
export async function findOwnedObjects(
  { databases, target, session, as }: DatabaseAccess,
  username: string,
): Promise<readonly OwnedDatabaseObjects[]> {
  if (target.engine !== 'postgresql') return [];
  const rows = await session.query(
    `SELECT DISTINCT datname AS name, datname = current_database() AS here FROM pg_shdepend JOIN pg_database d ON d.oid = dbid WHERE ${USER_DEPENDENCIES_SQL} ORDER BY 1`,
    [username],
  );
  return Promise.all(
    rows.map(async ({ name, here }) => {
      const database = String(name);
      if (here === true) return { database, objects: await describeOwnedObjects(session, username) };
      try {
        const otherSession = await databases.open({ ...target, database }, as.username, as.password);
        try {
          return { database, objects: await describeOwnedObjects(otherSession, username) };
        } finally {
          await otherSession.close();
        }
      } catch {
        return { database, objects: [] };
      }
    }),
  );
}

async function describeOwnedObjects(session: DatabaseSession, username: string): Promise<readonly string[]> {
  const rows = await session.query(
    `SELECT pg_describe_object(classid, objid, objsubid) AS what FROM pg_shdepend WHERE ${USER_DEPENDENCIES_SQL} AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY deptype DESC, 1 LIMIT ${MAX_LISTED_OBJECTS}`,
    [username],
  );
  return rows.map(({ what }) => String(what));
}
