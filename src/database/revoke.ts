import { omitUndefined } from '../core/omit-undefined.ts';
import { rethrowUnlessQuorateError } from '../core/errors.ts';
import { retry } from '../core/retry.ts';
import type { ActiveLease } from '../credentials/active-lease.ts';
import { type ConfirmedLeaseRevocation, revokeLease, type LeaseRevocationFailure } from '../credentials/revoke.ts';
import { type DatabaseConnector, type DatabaseAddress, DatabaseUserDisabledError } from './drivers/driver-interface.ts';
import type { DatabaseCredential } from './lease.ts';
import type {
  DatabaseAccess,
  DatabaseRevocationCheck,
  OwnedDatabaseObjects,
  DynamicUserSession,
} from './verify-user-revoked.ts';

/** A database that quorate can log in to. */
export interface DatabaseLoginTarget {
  readonly databases: () => Promise<DatabaseConnector>;
  readonly target: DatabaseAddress;
}

interface RevokeRequest {
  readonly isLast: boolean;
  readonly prove: boolean;
  readonly timeoutMs: number;
  readonly resolveLoginTarget: () => Promise<DatabaseLoginTarget | undefined>;
  /** Issues another user of the role, which can see the objects and sessions of a disabled one. */
  readonly issueAnother: () => Promise<DatabaseCredential>;
  readonly warn: (text: string) => void;
}

export interface DatabaseUserRevocation {
  readonly revoked: ConfirmedLeaseRevocation | undefined;
  readonly token: 'gone' | 'kept' | 'unknown';
  readonly database: DatabaseRevocationCheck | undefined;
  /** Present if the user is not known to be revoked. */
  readonly left: UnrevokedDatabaseUser | undefined;
}

export interface UnrevokedDatabaseUser {
  readonly why: LeaseRevocationFailure['why'];
  readonly said: string;
  /** Whether the user is known to be disabled, by itself or by the revocation, so that no password works. */
  readonly closed: boolean;
  readonly owns: readonly OwnedDatabaseObjects[];
}

const DATABASE_WAIT_MS = 10_000;

/**
 * Revokes a database user's lease and token. With `prove`, or if the revocation fails, the user also disables itself in
 * the database. Throws only on a bug.
 */
export async function revokeDatabaseUser(
  active: ActiveLease<DatabaseCredential>,
  request: RevokeRequest,
): Promise<DatabaseUserRevocation> {
  const { prove, isLast } = request;
  active.stopRenewing();
  let disabled = prove ? await disableUser(active.secret, request) : undefined;
  const outcome = await active.revokeLease();
  let left: UnrevokedDatabaseUser | undefined;
  if ('why' in outcome) {
    disabled ??= await disableUser(active.secret, request);
    const { closed, owns } = disabled;
    const isBlocked = outcome.why === 'refused' && owns.length === 0;
    left = {
      why: outcome.why,
      said: outcome.error.message,
      closed,
      owns: isBlocked ? await findObjects(active, request) : owns,
    };
  }
  const database =
    prove && disabled !== undefined ? await checkRevocationInDatabase(disabled, active, request) : undefined;
  if (!prove) await disabled?.session?.close();
  const token = await active.release(isLast && left === undefined);
  return { revoked: 'at' in outcome ? outcome : undefined, token, database, left };
}

interface DisabledUser {
  readonly session?: DynamicUserSession;
  readonly closed: boolean;
  readonly owns: readonly OwnedDatabaseObjects[];
  /** Whether the database rejected the issued password. The program may have set another one, which still works. */
  readonly isLoginRejected?: boolean;
  /** The reason why there is no session. */
  readonly cause?: string;
}

/** Logs in as the user, removes its password and terminates its other sessions. */
async function disableUser(
  credential: DatabaseCredential,
  { resolveLoginTarget, prove, timeoutMs, warn }: RevokeRequest,
): Promise<DisabledUser> {
  const loginTarget = await resolveLoginTarget();
  if (loginTarget === undefined) return { closed: false, owns: [] };
  const [{ openDynamicUserSession }, databases] = await Promise.all([
    import('./verify-user-revoked.ts'),
    loginTarget.databases(),
  ]);
  try {
    const session = await retry(() => openDynamicUserSession(databases, loginTarget.target, credential), {
      // While the database restarts, the server cannot revoke anything there either.
      timeoutMs: prove ? Math.min(timeoutMs, DATABASE_WAIT_MS) : 0,
      firstDelayMs: 200,
      maxDelayMs: 500,
      retryError: ({ code }) => code === 'database-unreachable',
      onError: ({ message }) => {
        warn(`waiting for the database, to verify the revocation: ${message}`);
      },
    });
    return { session, owns: await session.owned(), closed: await session.closeLogin() };
  } catch (error) {
    rethrowUnlessQuorateError(error);
    const closed = error instanceof DatabaseUserDisabledError;
    return { closed, isLoginRejected: error.code === 'database-denied', owns: [], cause: error.message };
  }
}

async function checkRevocationInDatabase(
  { session, isLoginRejected = false, cause }: DisabledUser,
  active: ActiveLease<DatabaseCredential>,
  request: RevokeRequest,
): Promise<DatabaseRevocationCheck> {
  if (session !== undefined) return session.ask();
  if (!isLoginRejected) return { login: 'unknown', session: 'unknown', ...omitUndefined({ cause }) };
  // The user was already dropped, or the program changed its password. Either way, its sessions may still be open.
  const engine = (await request.resolveLoginTarget())?.target.engine;
  // These databases close or deauthenticate a deleted user's sessions themselves.
  if (engine === 'redis' || engine === 'mongodb') return { login: 'refused', session: 'none' };
  const sessions = await queryAsAnotherUser(active, request, (access) =>
    access.session.query(POSSIBLE_SESSIONS_SQL, [active.secret.username]),
  );
  if (sessions?.length === 0) return { login: 'refused', session: 'none' };
  return {
    login: 'refused',
    session: 'unknown',
    cause: 'the password was already rejected before the revocation, and the user may still have open sessions',
  };
}

/** Lists the PostgreSQL sessions that may belong to a user. A dropped user's sessions have no user name. */
const POSSIBLE_SESSIONS_SQL =
  'SELECT pid FROM pg_stat_activity WHERE usename = $1 OR (usesysid IS NOT NULL AND usename IS NULL)';

/** Finds the objects that block the removal of a user that can no longer log in. Empty if that fails. */
async function findObjects(
  active: ActiveLease<DatabaseCredential>,
  request: RevokeRequest,
): Promise<readonly OwnedDatabaseObjects[]> {
  const { findOwnedObjects } = await import('./verify-user-revoked.ts');
  return (
    (await queryAsAnotherUser(active, request, (access) => findOwnedObjects(access, active.secret.username))) ?? []
  );
}

/**
 * Runs a query as a new user of the role. Returns undefined if that fails, and for databases other than PostgreSQL,
 * where users cannot see each other.
 */
async function queryAsAnotherUser<T>(
  active: ActiveLease<DatabaseCredential>,
  { resolveLoginTarget, issueAnother }: RevokeRequest,
  query: (access: DatabaseAccess) => Promise<T>,
): Promise<T | undefined> {
  const loginTarget = await resolveLoginTarget();
  if (loginTarget?.target.engine !== 'postgresql') return undefined;
  try {
    const as = await issueAnother();
    try {
      const { openAndTestDatabaseSession } = await import('./verify-user-revoked.ts');
      const databases = await loginTarget.databases();
      const session = await openAndTestDatabaseSession(databases, loginTarget.target, as);
      try {
        return await query({ databases, target: loginTarget.target, session, as });
      } finally {
        await session.close();
      }
    } finally {
      as.password.wipe();
      await revokeLease([active.token.session], as.lease.id, { timeoutMs: DATABASE_WAIT_MS });
    }
  } catch (error) {
    rethrowUnlessQuorateError(error);
    return undefined;
  }
}
