import { connect as connectSocket, isIP, type Socket } from 'node:net';
import mysql from 'mysql2/promise';
import type { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import {
  DatabaseErrorFactory,
  type DatabaseSession,
  type DatabaseAddress,
  CONNECTION_LIMIT_HINT,
  getClientTimeoutMs,
  type DatabaseTimeouts,
  type DatabaseRow,
  withDefaultTimeouts,
} from './driver-interface.ts';
import { connectionFailureHint, buildDatabaseTlsOptions } from './tls.ts';

/** Error codes of a rejected login: wrong password, auth plugin, locked account (MySQL, MariaDB), expired password. */
const LOGIN_DENIED_CODES: ReadonlySet<number> = new Set([1045, 1698, 3118, 4151, 1820, 1862]);
/** Error codes for a locked account: MySQL, MariaDB. */
const ACCOUNT_LOCKED_CODES: ReadonlySet<number> = new Set([3118, 4151]);
/** Error codes for a missing privilege on a database, table, column or routine, or a missing global privilege. */
const PRIVILEGE_DENIED_CODES: ReadonlySet<number> = new Set([1044, 1142, 1143, 1227, 1370]);
/** Lock wait timeout; max_statement_time exceeded (MariaDB). */
const TIMEOUT_CODES: ReadonlySet<number> = new Set([1205, 1969]);
/** Too many connections; shutting down. */
const UNAVAILABLE_CODES: ReadonlySet<number> = new Set([1040, 1053, 1203]);

/** Error codes for the connection limit of the server or of one account. */
const CONNECTION_LIMIT_CODES: ReadonlySet<number> = new Set([1040, 1203]);
/** Error codes for read-only mode: by a server option, in a read-only transaction, or on a replica. */
const READ_ONLY_CODES: ReadonlySet<number> = new Set([1290, 1792, 1836]);

/** Opens a MariaDB or MySQL session. Throws as `DatabaseConnector.open`. */
export async function openMysql(
  target: DatabaseAddress,
  user: string,
  password: Secret,
  options?: DatabaseTimeouts,
): Promise<DatabaseSession> {
  const tls = await buildDatabaseTlsOptions(target);
  const { loginTimeoutMs, statementTimeoutMs } = withDefaultTimeouts(options);
  const errors = new DatabaseErrorFactory('MariaDB or MySQL', target);
  const connect = (ssl: typeof tls): Promise<mysql.Connection> =>
    mysql.createConnection({
      ...(target.host.startsWith('/') ? { socketPath: target.host } : { host: target.host, port: target.port }),
      user,
      password: password.exposeText(),
      ...(target.database === '' ? {} : { database: target.database }),
      ...(ssl === undefined ? {} : { ssl: sslOptions(ssl, target) }),
      ...(target.tls === 'verify-full' && isIP(target.host) !== 0
        ? { stream: () => connectSocketWithHost(target) }
        : {}),
      connectTimeout: loginTimeoutMs,
      // Otherwise the driver generates its parsers with `new Function`.
      disableEval: true,
      supportBigNumbers: true,
    });
  try {
    const connection = await connect(tls).catch((error: unknown) => {
      if (target.tls !== 'prefer' || (error as { code?: unknown }).code !== 'HANDSHAKE_NO_SSL_SUPPORT') throw error;
      return connect(undefined);
    });
    connection.on('error', () => undefined);
    return createSession(connection, errors, statementTimeoutMs);
  } catch (error) {
    throw translateError(error, errors);
  }
}

function sslOptions(
  { ca, rejectUnauthorized }: { readonly ca?: unknown; readonly rejectUnauthorized?: boolean | undefined },
  { tls }: DatabaseAddress,
): mysql.SslOptions {
  return {
    minVersion: 'TLSv1.2',
    rejectUnauthorized: rejectUnauthorized ?? true,
    // Without this, the driver does not verify the host name.
    verifyIdentity: tls === 'verify-full',
    ...(typeof ca === 'string' ? { ca } : {}),
  };
}

/**
 * Connects a socket with `_host` set, which Node's TLS uses to verify the certificate. The driver passes only host
 * names to TLS, not IP addresses, and Node then verifies against `localhost` (observed on mysql2 3.24.6: a certificate
 * for localhost passed for any address).
 */
function connectSocketWithHost({ host, port }: DatabaseAddress): Socket {
  return Object.assign(connectSocket(port, host).setNoDelay(true), { _host: host });
}

function createSession(connection: mysql.Connection, errors: DatabaseErrorFactory, timeoutMs: number): DatabaseSession {
  const runQuery = (sql: string, values: readonly unknown[] = []): Promise<[mysql.QueryResult, mysql.FieldPacket[]]> =>
    connection.query({ sql, values: [...values], timeout: getClientTimeoutMs(timeoutMs) });
  let isConfigured = false;
  return {
    async query(sql, values = []) {
      try {
        if (!isConfigured) await runQuery(buildSessionSettingsSql(timeoutMs));
        isConfigured = true;
        const [rows] = await runQuery(sql, values);
        return Array.isArray(rows) ? (rows as unknown as readonly DatabaseRow[]) : [];
      } catch (error) {
        const { errno, code } = error as { readonly errno?: unknown; readonly code?: unknown };
        // Discard the connection, so that a late response is never read.
        if (code === 'PROTOCOL_SEQUENCE_TIMEOUT') connection.destroy();
        if (code === 'PROTOCOL_SEQUENCE_TIMEOUT' || TIMEOUT_CODES.has(Number(errno))) throw errors.late(timeoutMs);
        if (PRIVILEGE_DENIED_CODES.has(Number(errno))) throw errors.notAllowed();
        throw translateError(error, errors);
      }
    },
    async close() {
      await connection.end().catch(() => undefined);
    },
  };
}

/**
 * Returns the statement that configures a session. It clears sql_mode, because the driver escapes values with
 * backslashes, which is wrong under NO_BACKSLASH_ESCAPES. It also limits lock waits and, in MariaDB, the whole
 * statement's duration.
 */
function buildSessionSettingsSql(timeoutMs: number): string {
  const seconds = timeoutMs / 1000;
  return `SET SESSION sql_mode = '', lock_wait_timeout = ${Math.ceil(seconds)} /*M! , max_statement_time = ${seconds} */`;
}

function translateError(error: unknown, errors: DatabaseErrorFactory): QuorateError {
  const { errno, code, sqlState } = error as { errno?: unknown; code?: unknown; sqlState?: unknown };
  // System errors also have an `errno`, but no SQLSTATE.
  if (typeof errno !== 'number' || typeof sqlState !== 'string' || UNAVAILABLE_CODES.has(errno)) {
    return errors.unreachable(
      code,
      CONNECTION_LIMIT_CODES.has(Number(errno)) ? CONNECTION_LIMIT_HINT : connectionFailureHint(error),
    );
  }
  if (LOGIN_DENIED_CODES.has(errno)) {
    const hint =
      'Check that the credential is still valid, and that the user may log in from this machine without a client certificate.';
    return errors.refused(errno, hint, ACCOUNT_LOCKED_CODES.has(errno));
  }
  return errors.failed(errno, READ_ONLY_CODES.has(errno));
}
