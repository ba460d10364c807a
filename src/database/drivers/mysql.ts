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

/** Access denied by password, by plugin (MySQL, MariaDB), by a locked account (MySQL, MariaDB), by an expired password. */
const DENIED: ReadonlySet<number> = new Set([1045, 1698, 3118, 4151, 1820, 1862]);
/** Of a statement: on a database, a table, a column, a routine, or for want of a global privilege. */
const NOT_ALLOWED: ReadonlySet<number> = new Set([1044, 1142, 1143, 1227, 1370]);
/** Lock wait timeout; max_statement_time exceeded (MariaDB). */
const TIMEOUT_CODES: ReadonlySet<number> = new Set([1205, 1969]);
/** Too many connections; shutting down. */
const UNAVAILABLE_CODES: ReadonlySet<number> = new Set([1040, 1053, 1203]);

/** Of the server, or of one account. */
const CONNECTION_LIMIT_CODES: ReadonlySet<number> = new Set([1040, 1203]);
/** By an option, a transaction, or as a replica. */
const READ_ONLY: ReadonlySet<number> = new Set([1290, 1792, 1836]);

/** Throws as `Databases.open` says. */
export async function openMysql(
  target: DatabaseAddress,
  user: string,
  password: Secret,
  options?: DatabaseTimeouts,
): Promise<DatabaseSession> {
  const tls = await buildDatabaseTlsOptions(target);
  const { timeout, statementTimeout } = withDefaultTimeouts(options);
  const errors = new DatabaseErrorFactory('MariaDB or MySQL', target);
  const connect = (ssl: typeof tls): Promise<mysql.Connection> =>
    mysql.createConnection({
      ...(target.host.startsWith('/') ? { socketPath: target.host } : { host: target.host, port: target.port }),
      user,
      password: password.exposeText(),
      ...(target.database === '' ? {} : { database: target.database }),
      ...(ssl === undefined ? {} : { ssl: sslOptions(ssl, target) }),
      ...(target.tls === 'verify-full' && isIP(target.host) !== 0 ? { stream: () => namedSocket(target) } : {}),
      connectTimeout: timeout,
      // Its parsers are otherwise made by `new Function`.
      disableEval: true,
      supportBigNumbers: true,
    });
  try {
    const connection = await connect(tls).catch((error: unknown) => {
      if (target.tls !== 'prefer' || (error as { code?: unknown }).code !== 'HANDSHAKE_NO_SSL_SUPPORT') throw error;
      return connect(undefined);
    });
    connection.on('error', () => undefined);
    return session(connection, errors, statementTimeout);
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
    // Without this the driver checks no name.
    verifyIdentity: tls === 'verify-full',
    ...(typeof ca === 'string' ? { ca } : {}),
  };
}

/**
 * The driver tells TLS no address, only names, and Node then takes the certificate for `localhost`'s (observed on mysql2
 * 3.24.6: a certificate for localhost passed for any address). Node's TLS does look at the socket's own `_host`.
 */
function namedSocket({ host, port }: DatabaseAddress): Socket {
  return Object.assign(connectSocket(port, host).setNoDelay(true), { _host: host });
}

function session(connection: mysql.Connection, errors: DatabaseErrorFactory, limit: number): DatabaseSession {
  const ask = (sql: string, values: readonly unknown[] = []): Promise<[mysql.QueryResult, mysql.FieldPacket[]]> =>
    connection.query({ sql, values: [...values], timeout: getClientTimeoutMs(limit) });
  let settled = false;
  return {
    async query(sql, values = []) {
      try {
        if (!settled) await ask(settings(limit));
        settled = true;
        const [rows] = await ask(sql, values);
        return Array.isArray(rows) ? (rows as unknown as readonly DatabaseRow[]) : [];
      } catch (error) {
        const { errno, code } = error as { readonly errno?: unknown; readonly code?: unknown };
        // What answers too late is nobody's.
        if (code === 'PROTOCOL_SEQUENCE_TIMEOUT') connection.destroy();
        if (code === 'PROTOCOL_SEQUENCE_TIMEOUT' || TIMEOUT_CODES.has(Number(errno))) throw errors.late(limit);
        if (NOT_ALLOWED.has(Number(errno))) throw errors.notAllowed();
        throw translateError(error, errors);
      }
    },
    async close() {
      await connection.end().catch(() => undefined);
    },
  };
}

/**
 * What a session has to be for statements and values to mean what they say: the driver escapes values with backslashes,
 * which is wrong under NO_BACKSLASH_ESCAPES. And how long one may take: of MySQL the wait for locks, of MariaDB all.
 */
function settings(limit: number): string {
  const seconds = limit / 1000;
  return `SET SESSION sql_mode = '', lock_wait_timeout = ${Math.ceil(seconds)} /*M! , max_statement_time = ${seconds} */`;
}

function translateError(error: unknown, errors: DatabaseErrorFactory): QuorateError {
  const { errno, code, sqlState } = error as { errno?: unknown; code?: unknown; sqlState?: unknown };
  // Faults of the system have an `errno` too, but no SQLSTATE.
  if (typeof errno !== 'number' || typeof sqlState !== 'string' || UNAVAILABLE_CODES.has(errno)) {
    return errors.unreachable(
      code,
      CONNECTION_LIMIT_CODES.has(Number(errno)) ? CONNECTION_LIMIT_HINT : connectionFailureHint(error),
    );
  }
  if (DENIED.has(errno)) {
    const hint =
      'Check that the credential is still valid, and that the user may log in from this machine without a client certificate.';
    return errors.refused(errno, hint);
  }
  return errors.failed(errno, READ_ONLY.has(errno));
}
