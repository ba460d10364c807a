import { createHmac, createHash, pbkdf2Sync, randomBytes } from 'node:crypto';
import {
  type DatabaseConnector,
  type DatabaseSession,
  type DatabaseAddress,
  createIdentifierQuoter,
} from '../drivers/driver-interface.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { readMysqlGrants } from '../mysql-accounts.ts';
import { listMongodbSessions, readMongodbPrivileges, listMongodbSuperusers } from '../mongodb-accounts.ts';

/** A database session that uses the connection's account. */
export interface DatabaseAccountSession {
  readonly id: string;
  /** The client's address, if the database reports it. */
  readonly from: string;
}

/** A second database administrator, who can reset the password of the connection's account if Vault loses it. */
export interface SecondDatabaseAdmin {
  /**
   * Checks that the account exists, that this administrator can alter it, and that it is not the only superuser.
   * Changes nothing.
   * @throws QuorateError `database-account-unfit`.
   */
  check(): Promise<void>;
  /**
   * Lists the account's open sessions.
   * @throws as `DatabaseSession.query`.
   */
  sessions(): Promise<readonly DatabaseAccountSession[]>;
  /**
   * Sets the account's password.
   * @throws QuorateError `database-failed`, `database-unreachable`, `database-timeout`. It is then unknown whether the
   * change took effect.
   */
  setPassword(password: Secret): Promise<void>;
  close(): Promise<void>;
}

interface SecondAdminRequest {
  readonly target: DatabaseAddress;
  readonly user: string;
  readonly password: Secret;
  readonly account: string;
}

/**
 * Logs in as the second administrator.
 * @throws QuorateError `database-account-unfit`; as `DatabaseConnector.open`.
 */
export async function connectAsSecondAdmin(
  databases: DatabaseConnector,
  { target, user, password, account }: SecondAdminRequest,
): Promise<SecondDatabaseAdmin> {
  if (user === account)
    throw unsuitableAccountError(
      `--second-admin must name another user: ${user} is the account that Vault's connection uses`,
    );
  const session = await databases.open(target, user, password).catch((error: unknown) => {
    if (!isQuorateError(error, 'database-denied')) throw error;
    throw new QuorateError('database-denied', `the second administrator ${user}: ${error.message}`, {
      hint: `Check the user name and password. ${error.hint ?? ''}`.trim(),
    });
  });
  if (target.engine === 'mongodb') return createMongodbAdmin(session, user, account);
  return target.engine === 'postgresql'
    ? createPostgresqlAdmin(session, user, account)
    : createMysqlAdmin(session, user, account);
}

function unsuitableAccountError(
  message: string,
  hint = 'Name another database administrator with --second-admin.',
): QuorateError {
  return new QuorateError('database-account-unfit', message, { hint });
}

const missingAccountError = (account: string): QuorateError =>
  unsuitableAccountError(`the database has no user ${account}`, 'Check that --target is the right database.');

const onlySuperuserError = (account: string): QuorateError =>
  unsuitableAccountError(
    `${account} is the only superuser of this database server, and must not be rotated`,
    'Create a dedicated account for the connection: quorate db setup FILE --account-sql prints the SQL.',
  );

function createPostgresqlAdmin(session: DatabaseSession, user: string, account: string): SecondDatabaseAdmin {
  const role = createIdentifierQuoter('postgresql')(account);
  return {
    async check() {
      const [row] = await session.query(
        `SELECT r.rolsuper AS super, r.rolconnlimit AS most,
           (SELECT count(*)::int FROM pg_roles o WHERE o.rolsuper AND o.rolcanlogin AND o.oid <> r.oid) AS others
         FROM pg_roles r WHERE r.rolname = $1`,
        [account],
      );
      if (row === undefined) throw missingAccountError(account);
      if (row['super'] === true && row['others'] === 0) {
        throw onlySuperuserError(account);
      }
      // Set the limit to its current value: this needs the same privilege as setting a password.
      await session
        .query(`ALTER ROLE ${role} CONNECTION LIMIT ${String(Number(row['most']))}`)
        .catch((error: unknown) => {
          if (!isQuorateError(error, 'database-denied')) throw error;
          throw unsuitableAccountError(
            `${user} may not alter ${account}, so could not reset its password if it is lost`,
          );
        });
    },
    async sessions() {
      const rows = await session.query(
        "SELECT pid::text AS id, coalesce(host(client_addr), '(not told)') AS at FROM pg_stat_activity WHERE usename = $1",
        [account],
      );
      return rows.map((row) => ({ id: String(row['id']), from: String(row['at']) }));
    },
    async setPassword(password) {
      // Sending a verifier keeps the password out of the database's statement log.
      await session.query(`ALTER ROLE ${role} PASSWORD '${computeScramVerifier(password)}'`);
    },
    close: () => session.close(),
  };
}

/**
 * Computes the SCRAM verifier that PostgreSQL stores for a password (RFC 5803, section 3, in PostgreSQL's notation):
 * https://www.postgresql.org/docs/current/catalog-pg-authid.html. The password must be ASCII.
 */
export function computeScramVerifier(password: Secret, salt: Uint8Array = randomBytes(16), rounds = 4096): string {
  const saltedPassword = password.expose((bytes) => pbkdf2Sync(bytes, salt, rounds, 32, 'sha256'));
  const hmac = (name: string): Buffer => createHmac('sha256', saltedPassword).update(name).digest();
  const clientKey = hmac('Client Key');
  const storedKey = createHash('sha256').update(clientKey).digest('base64');
  const serverKey = hmac('Server Key').toString('base64');
  clientKey.fill(0);
  saltedPassword.fill(0);
  return `SCRAM-SHA-256$${rounds}:${Buffer.from(salt).toString('base64')}$${storedKey}:${serverKey}`;
}

function createMysqlAdmin(session: DatabaseSession, user: string, account: string): SecondDatabaseAdmin {
  const listHosts = async (): Promise<readonly string[]> =>
    (await session.query('SELECT host AS at FROM mysql.user WHERE user = ?', [account])).map((row) =>
      String(row['at']),
    );
  return {
    async check() {
      const accountHosts = await listHosts().catch((error: unknown) => {
        if (!isQuorateError(error, 'database-denied')) throw error;
        throw unsuitableAccountError(
          `${user} may not read mysql.user, which is needed to check the account ${account}`,
        );
      });
      if (accountHosts.length === 0) throw missingAccountError(account);
      const { own, supers } = await readMysqlGrants(session);
      if (!own.has('CREATE USER')) throw unsuitableAccountError(`${user} may not alter users (CREATE USER)`);
      if (!own.has('PROCESS')) throw unsuitableAccountError(`${user} may not see other users' sessions (PROCESS)`);
      if (supers.has(account) && supers.size === 1) {
        throw onlySuperuserError(account);
      }
    },
    async sessions() {
      const rows = await session.query('SELECT id, host AS at FROM information_schema.processlist WHERE user = ?', [
        account,
      ]);
      return rows.map((row) => ({ id: String(row['id']), from: String(row['at']).replace(/:\d+$/, '') }));
    },
    async setPassword(password) {
      for (const host of await listHosts())
        await session.query('ALTER USER ?@? IDENTIFIED BY ?', [account, host, password.exposeText()]);
    },
    close: () => session.close(),
  };
}

/** Returns the MongoDB implementation, for an account in the `admin` database. */
function createMongodbAdmin(session: DatabaseSession, user: string, account: string): SecondDatabaseAdmin {
  return {
    async check() {
      const { may, hasCluster } = await readMongodbPrivileges(session);
      for (const action of ['changePassword', 'viewUser']) {
        if (!may(action, 'admin')) throw unsuitableAccountError(`${user} may not alter users (${action} on admin)`);
      }
      if (!hasCluster) throw unsuitableAccountError(`${user} may not see other users' sessions (inprog)`);
      const [row] = await session.query(JSON.stringify({ usersInfo: account }));
      if ((row?.['users'] as readonly unknown[] | undefined)?.length !== 1) throw missingAccountError(account);
      const superusers = await listMongodbSuperusers(session);
      if (superusers.length === 1 && superusers[0] === account) {
        throw onlySuperuserError(account);
      }
    },
    sessions: async () => (await listMongodbSessions(session)).filter((one) => one.user === account),
    async setPassword(password) {
      await session.query(JSON.stringify({ updateUser: account, pwd: password.exposeText() }));
    },
    close: () => session.close(),
  };
}
