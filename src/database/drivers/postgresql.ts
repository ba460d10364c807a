import type { TLSSocket } from 'node:tls';
import pg from 'pg';
import { QuorateError } from '../../core/errors.ts';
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
import { isHostnameMismatchError, isUntrustedCaError, connectionFailureHint, buildDatabaseTlsOptions } from './tls.ts';

/** https://www.postgresql.org/docs/current/errcodes-appendix.html: class 28 is "invalid authorization". */
const LOGIN_DENIED_STATES = /^28/;
/**
 * SQLSTATEs for a shutdown, crash or startup, too many connections, and any pooler error about a missing connection.
 */
const UNAVAILABLE_STATES = /^(?:57P0[123]|53300|08...)$/;
const TOO_MANY_CONNECTIONS = '53300';
const READ_ONLY = '25006';
/**
 * PgBouncer's messages for a rejected login, which has the same SQLSTATE as its connection errors (observed on 1.18).
 */
const POOLER_LOGIN_DENIED_PATTERN = /^(?:no such user|(?:SASL|password) authentication failed)/;
/** query_canceled: by statement_timeout, or by an administrator. */
const CANCELLED = '57014';
/** insufficient_privilege, for a statement. */
const INSUFFICIENT_PRIVILEGE = '42501';
/** Matches any SQLSTATE, which shows that the server responded. */
const SQLSTATE = /^[0-9A-Z]{5}$/;

/**
 * Opens a PostgreSQL session. Throws as `DatabaseConnector.open`. The driver reads PG* variables only for missing
 * settings, and all are set here.
 */
export async function openPostgresql(
  target: DatabaseAddress,
  user: string,
  password: Secret,
  options?: DatabaseTimeouts,
): Promise<DatabaseSession> {
  const tls = await buildDatabaseTlsOptions(target);
  const { loginTimeoutMs, statementTimeoutMs } = withDefaultTimeouts(options);
  const connect = async (ssl: pg.ClientConfig['ssl']): Promise<pg.Client> => {
    const client = new pg.Client({
      host: target.host,
      port: target.port,
      database: target.database,
      user,
      password: password.exposeText(),
      ssl: ssl ?? false,
      connectionTimeoutMillis: loginTimeoutMs,
      query_timeout: getClientTimeoutMs(statementTimeoutMs),
      application_name: 'quorate',
    });
    // An error on an idle connection is detected at the next query.
    client.on('error', () => undefined);
    try {
      await client.connect();
      return client;
    } catch (error) {
      await client.end().catch(() => undefined);
      throw error;
    }
  };
  try {
    const client = await connect(tls).catch((error: unknown) => {
      if (target.tls !== 'prefer' || !isTlsUnsupportedError(error)) throw error;
      return connect(undefined);
    });
    return createSession(client, target, statementTimeoutMs);
  } catch (error) {
    throw translateError(error, target);
  }
}

function createSession(client: pg.Client, target: DatabaseAddress, timeoutMs: number): DatabaseSession {
  let isTimeoutSet = false;
  return {
    async query(sql, values = []) {
      try {
        // Not set at login, because poolers reject unknown startup parameters.
        if (!isTimeoutSet) await client.query(`SET statement_timeout = ${timeoutMs}`);
        isTimeoutSet = true;
        const { rows } = await client.query<DatabaseRow>(sql, [...values]);
        return rows;
      } catch (error) {
        if (isQueryTimeout(error)) {
          // Discard the connection, so that a late response is never read.
          client.connection.stream.destroy();
          throw createErrorFactory(target).late(timeoutMs);
        }
        const { code } = error as { readonly code?: unknown };
        if (code === CANCELLED) throw createErrorFactory(target).late(timeoutMs);
        if (code === INSUFFICIENT_PRIVILEGE) throw createErrorFactory(target).notAllowed();
        throw translateError(error, target);
      }
    },
    async close() {
      await client.end().catch(() => undefined);
    },
  };
}

/** Reports whether the error is the driver's own query timeout, which has no code. */
function isQueryTimeout(error: unknown): boolean {
  return error instanceof Error && error.message === 'Query read timeout';
}

function isTlsUnsupportedError(error: unknown): boolean {
  return error instanceof Error && error.message.includes('does not support SSL');
}

const CLIENT_CERT_MODE_HINT =
  'Each job has a different user name, so pg_hba.conf needs clientcert=verify-ca, not verify-full.';

const createErrorFactory = (target: DatabaseAddress): DatabaseErrorFactory =>
  new DatabaseErrorFactory('PostgreSQL', target);

function translateError(error: unknown, target: DatabaseAddress): QuorateError {
  const errors = createErrorFactory(target);
  const code = (error as { readonly code?: unknown }).code;
  const isPoolerLoginDenied =
    code === '08P01' && error instanceof Error && POOLER_LOGIN_DENIED_PATTERN.test(error.message);
  if (typeof code !== 'string' || !SQLSTATE.test(code) || (UNAVAILABLE_STATES.test(code) && !isPoolerLoginDenied)) {
    return errors.unreachable(
      code,
      code === TOO_MANY_CONNECTIONS ? CONNECTION_LIMIT_HINT : connectionFailureHint(error),
    );
  }
  if (!LOGIN_DENIED_STATES.test(code) && !isPoolerLoginDenied) return errors.failed(code, code === READ_ONLY);
  // The credential itself was not checked. If the server's messages are in another language, the general hint applies.
  if (error instanceof Error && error.message.includes('valid client certificate')) {
    const { host, port } = target;
    return new QuorateError('database-unreachable', `PostgreSQL at ${host}:${port} requires a client certificate`, {
      hint: `Set PGSSLCERT and PGSSLKEY, which libpq programs also read. ${CLIENT_CERT_MODE_HINT}`,
    });
  }
  return errors.refused(
    code,
    target.clientCertificate === undefined
      ? 'Check that the credential is still valid, and that pg_hba.conf allows this machine.'
      : `Check that the credential is still valid. ${CLIENT_CERT_MODE_HINT}`,
    // NOLOGIN shares its SQLSTATE with a rejection by pg_hba.conf. In another language, it is not recognised.
    error instanceof Error && error.message.includes('is not permitted to log in'),
  );
}

const HANDSHAKE_TIMEOUT_MS = 5_000;
/** The driver's connection, with members that its type declarations omit. */
type DriverConnection = pg.Connection & {
  connect(port: number, host: string): void;
  requestSsl(): void;
  readonly stream: TLSSocket;
};

/**
 * Reports whether the target's CAs verify the database's certificate, using a TLS handshake without a login. Returns
 * undefined if there is no response or no TLS. Other databases are not probed: MySQL blocks a host that disconnects too
 * often (`max_connect_errors`).
 */
export async function isPostgresqlCertificateTrusted(target: DatabaseAddress): Promise<boolean | undefined> {
  if (target.engine !== 'postgresql') return undefined;
  const ssl = await buildDatabaseTlsOptions(target);
  if (ssl === undefined) return undefined;
  const connection = new pg.Connection({ ssl }) as DriverConnection;
  const timer = setTimeout(() => connection.emit('end'), HANDSHAKE_TIMEOUT_MS);
  try {
    return await new Promise((resolve) => {
      connection.on('error', (error) => {
        resolve(isUntrustedCaError(error) ? false : isHostnameMismatchError(error) ? true : undefined);
      });
      connection.on('end', () => {
        resolve(undefined);
      });
      connection.on('connect', () => {
        connection.requestSsl();
      });
      connection.on('sslconnect', () => {
        connection.stream.once('secureConnect', () => {
          resolve(true);
        });
      });
      connection.connect(target.port, target.host);
    });
  } finally {
    clearTimeout(timer);
    connection.stream.destroy();
  }
}
