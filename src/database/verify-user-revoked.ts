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

/** What the database itself says after the revocation. */
export interface DatabaseRevocationCheck {
  /** `refused`: the credential opens nothing. `accepted`: it still does. `unknown`: the database did not say. */
  readonly login: 'refused' | 'accepted' | 'unknown';
  /**
   * Of a session that was open when the revocation came. `none`: the credential opened none any more. MySQL's stay open
   * where the connection's account may not end them (CONNECTION_ADMIN).
   */
  readonly session: 'ended' | 'open' | 'none' | 'unknown';
  /** Why it is not known, or not as it should be. */
  readonly cause?: string;
}

/** A session of the credential's own, opened before it is revoked, to see whether the revocation ends it. */
interface SessionMonitor {
  ask(): Promise<DatabaseRevocationCheck>;
}

const LOGIN_TIMEOUT_MS = 5_000;
const MAX_SESSION_CHECKS = 10;
const POLL_INTERVAL_MS = 200;

/** Never throws: where the login fails already, that is for `ask` to tell. */
export async function openDatabaseSessionMonitor(
  databases: DatabaseConnector,
  target: DatabaseAddress,
  credential: DatabaseCredential,
): Promise<SessionMonitor> {
  const { username } = credential;
  const password = credential.password.clone();
  const logIn = (): Promise<DatabaseSession> =>
    databases.open(target, username, password, { timeout: LOGIN_TIMEOUT_MS, statementTimeout: LOGIN_TIMEOUT_MS });
  let without: 'none' | 'unknown' = 'unknown';
  const session = await logIn().catch((error: unknown) => {
    if (isQuorateError(error, 'database-denied')) without = 'none';
    return undefined;
  });
  return {
    async ask() {
      try {
        const open = session === undefined ? without : await stateOf(session, ALIVE[target.engine]);
        return { session: open, login: (await testDatabaseLogin(logIn)).login };
      } finally {
        password.wipe();
        await session?.close();
      }
    },
  };
}

/** What shows whether a session is still open. MongoDB keeps the connection and takes its login away, which this one needs. */
const ALIVE: Readonly<Record<DatabaseEngine, string>> = {
  postgresql: 'SELECT 1',
  mysql: 'SELECT 1',
  redis: 'PING',
  mongodb: '{"listDatabases":1,"nameOnly":true}',
};

/** Asked a few times: the server ends a session a moment after it was told to. */
async function stateOf(session: DatabaseSession, question: string): Promise<DatabaseRevocationCheck['session']> {
  for (let tries = 1; tries <= MAX_SESSION_CHECKS; tries += 1) {
    try {
      await session.query(question);
    } catch (error) {
      return isQuorateError(error, 'database-timeout') ? 'unknown' : 'ended';
    }
    await pause(POLL_INTERVAL_MS);
  }
  return 'open';
}

/** Whether the database accepts a login. Throws only bugs. */
export async function testDatabaseLogin(
  logIn: () => Promise<DatabaseSession>,
): Promise<Pick<DatabaseRevocationCheck, 'login' | 'cause'>> {
  try {
    await (await logIn()).close();
    return { login: 'accepted' };
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === 'database-denied') return { login: 'refused' };
    // It accepted the login, and only the database in it does not exist.
    return { login: error.code === 'database-failed' ? 'accepted' : 'unknown', cause: error.message };
  }
}

/** A pooler without a connection has a statement wait. */
const STATEMENT_TIMEOUT_MS = 2_000;
const SESSION_TRIES = 10;
const SESSION_POLL_INTERVAL_MS = 100;

/** A session of the credential's own, by which it is closed from inside, and which sees what is left of it. */
export interface DatabaseUserLockoutSession {
  /**
   * Has the database refuse the login, and ends its other sessions; then a program that logs in again and again gets no
   * further session while the server revokes the credential. @returns whether both are so; never throws.
   */
  closeLogin(): Promise<boolean>;
  /** See `findOwnedObjects`; before `shut`. Empty where the database does not say. */
  owned(): Promise<readonly OwnedDatabaseObjects[]>;
  /** What is left after the revocation. Closes the session. Never throws. */
  ask(): Promise<DatabaseRevocationCheck>;
  close(): Promise<void>;
}

/** A login that is used at once: poolers accept one before they have asked the database. @throws as `Databases.open`. */
export async function openAndTestDatabaseSession(
  databases: DatabaseConnector,
  target: DatabaseAddress,
  { username, password }: DatabaseCredential,
): Promise<DatabaseSession> {
  const session = await databases.open(target, username, password, {
    timeout: LOGIN_TIMEOUT_MS,
    statementTimeout: STATEMENT_TIMEOUT_MS,
  });
  try {
    await session.query(ALIVE[target.engine]);
    return session;
  } catch (error) {
    await session.close();
    throw error;
  }
}

/** @throws QuorateError as `Databases.open`. */
export async function openUserLockoutSession(
  databases: DatabaseConnector,
  target: DatabaseAddress,
  credential: DatabaseCredential,
): Promise<DatabaseUserLockoutSession> {
  const { engine } = target;
  const session = await openAndTestDatabaseSession(databases, target, credential);
  const password = credential.password.clone();
  const close = async (): Promise<void> => {
    password.wipe();
    await session.close();
  };
  /** Undefined where the session itself has ended. */
  const others = async (): Promise<number | undefined> => {
    for (let tries = 1; ; tries += 1) {
      const count = await countOtherSessions(session, engine);
      if (count === 0 || tries === SESSION_TRIES) return count;
      // One that was told to end takes a moment; one that had just logged in is there only now.
      await endOthers(session, engine);
      await pause(SESSION_POLL_INTERVAL_MS);
    }
  };
  let isLoginClosed = false;
  return {
    close,
    async closeLogin() {
      try {
        const isClosed = await dropPassword(session, engine, `${randomBytes(24).toString('base64url')}-aA1`);
        await endOthers(session, engine);
        isLoginClosed = (await others()) === 0 && isClosed;
      } catch {
        isLoginClosed = false;
      }
      return isLoginClosed;
    },
    owned: () => findOwnedObjects({ databases, target, session, as: credential }, credential.username).catch(() => []),
    async ask() {
      try {
        const { session: left, cause } = await sessionsLeft(others);
        await endSelf(session, engine).catch(() => undefined);
        const login = await testDatabaseLogin(() =>
          openAndTestDatabaseSession(databases, target, { ...credential, password }),
        );
        // A pooler that has lost its connection keeps us waiting for another one, and there was none beside it.
        if (left === 'unknown' && isLoginClosed && login.login === 'refused')
          return { session: 'none', login: 'refused' };
        const why = cause ?? login.cause;
        return { session: left, login: login.login, ...omitUndefined({ cause: why }) };
      } finally {
        await close();
      }
    },
  };
}

type State = Pick<DatabaseRevocationCheck, 'session' | 'cause'>;

/** The server's revocation may have ended this session too, or have left it for us to end. */
async function sessionsLeft(others: () => Promise<number | undefined>): Promise<State> {
  try {
    return { session: (await others()) === 0 ? 'none' : 'open' };
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return error.code === 'database-timeout' ? { session: 'unknown', cause: error.message } : { session: 'ended' };
  }
}

/*
 * What a login may do to itself, by its own rights, whatever the server or the database's administrator can or cannot:
 * take its own password away and end its own sessions. Each is one statement, so that it works through a pooler that
 * gives every statement another session. Observed on PostgreSQL 15 and MariaDB 10.11. Users of Redis have no such rights;
 * it ends their sessions when it drops them.
 */

/** The sessions of the login that this one is of, whether or not its role is still there. */
const PG_OTHERS =
  'usesysid = (SELECT usesysid FROM pg_stat_activity WHERE pid = pg_backend_pid()) AND pid <> pg_backend_pid()';

/** A role that acts as its group has no rights over itself. */
const pgAsItself = (what: string): string => `DO $$ BEGIN SET LOCAL ROLE NONE; ${what} END $$`;

/** Without the host, which is behind the last @. Other users' sessions are seen only with PROCESS. */
const MYSQL_OTHERS =
  "user = LEFT(USER(), CHAR_LENGTH(USER()) - CHAR_LENGTH(SUBSTRING_INDEX(USER(), '@', -1)) - 1) AND id <> CONNECTION_ID()";

const COUNTS: Readonly<Partial<Record<DatabaseEngine, string>>> = {
  postgresql: `SELECT count(*) AS others FROM pg_stat_activity WHERE ${PG_OTHERS}`,
  mysql: `SELECT count(*) AS others FROM information_schema.processlist WHERE ${MYSQL_OTHERS}`,
};

/** How many other sessions the login has, as far as it may see them. @throws as a query, where this one has ended. */
export async function countOtherSessions(session: DatabaseSession, engine: DatabaseEngine): Promise<number> {
  const [row] = await session.query(COUNTS[engine] ?? ALIVE[engine]);
  return Number(row?.['others'] ?? 0);
}

/** Ends the login's other sessions. @throws as a query. */
async function endOthers(session: DatabaseSession, engine: DatabaseEngine): Promise<void> {
  if (engine === 'postgresql') {
    await session.query(pgAsItself(`PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE ${PG_OTHERS};`));
  } else if (engine === 'mysql') {
    const rows = await session.query(`SELECT id FROM information_schema.processlist WHERE ${MYSQL_OTHERS}`);
    // One may have ended by itself.
    for (const { id } of rows) await session.query(`KILL ${BigInt(String(id)).toString()}`).catch(() => undefined);
  }
}

/**
 * Ends this session at the database, and not only at a pooler, which would give it to the next login. @throws as a query
 * whose connection breaks.
 */
async function endSelf(session: DatabaseSession, engine: DatabaseEngine): Promise<void> {
  if (engine === 'postgresql') await session.query(pgAsItself('PERFORM pg_terminate_backend(pg_backend_pid());'));
}

/** Has the database refuse the login from now on. @returns whether it can. @throws as a query. */
async function dropPassword(session: DatabaseSession, engine: DatabaseEngine, random: string): Promise<boolean> {
  if (engine === 'postgresql') {
    await session.query(pgAsItself("EXECUTE format('ALTER ROLE %I PASSWORD NULL', session_user);"));
  } else if (engine === 'mysql') {
    // MySQL takes the password itself, MariaDB its hash; neither has an account without one that is closed.
    await session.query('SET PASSWORD = /*M! PASSWORD( */ ? /*M! ) */', [random]);
  } else {
    return false;
  }
  return true;
}

/** What a login of PostgreSQL has in one database. */
export interface OwnedDatabaseObjects {
  readonly database: string;
  /** As PostgreSQL describes them, such as `table export`; the first few. Empty where that could not be seen. */
  readonly objects: readonly string[];
}

const MAX_LISTED_OBJECTS = 5;
const ITS = "refclassid = 'pg_authid'::regclass AND refobjid = (SELECT oid FROM pg_roles WHERE rolname = $1)";

/** Somebody who is logged in to a database. */
interface Asking {
  readonly databases: DatabaseConnector;
  readonly target: DatabaseAddress;
  readonly session: DatabaseSession;
  readonly as: Pick<DatabaseCredential, 'username' | 'password'>;
}

/**
 * What keeps PostgreSQL from dropping `username`: what it owns, and rights that it was given, in whatever database, which
 * everybody may see. Empty for other databases, which drop a user all the same. @throws as a query.
 */
export async function findOwnedObjects(
  { databases, target, session, as }: Asking,
  username: string,
): Promise<readonly OwnedDatabaseObjects[]> {
  if (target.engine !== 'postgresql') return [];
  const rows = await session.query(
    `SELECT DISTINCT datname AS name, datname = current_database() AS here FROM pg_shdepend JOIN pg_database d ON d.oid = dbid WHERE ${ITS} ORDER BY 1`,
    [username],
  );
  return Promise.all(
    rows.map(async ({ name, here }) => {
      const database = String(name);
      if (here === true) return { database, objects: await describe(session, username) };
      try {
        const there = await databases.open({ ...target, database }, as.username, as.password);
        try {
          return { database, objects: await describe(there, username) };
        } finally {
          await there.close();
        }
      } catch {
        return { database, objects: [] };
      }
    }),
  );
}

async function describe(session: DatabaseSession, username: string): Promise<readonly string[]> {
  const rows = await session.query(
    `SELECT pg_describe_object(classid, objid, objsubid) AS what FROM pg_shdepend WHERE ${ITS} AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY deptype DESC, 1 LIMIT ${MAX_LISTED_OBJECTS}`,
    [username],
  );
  return rows.map(({ what }) => String(what));
}
