import { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';

/** The supported database protocols. `mysql` includes MariaDB, and `redis` includes Valkey. */
export type DatabaseEngine = 'postgresql' | 'mysql' | 'redis' | 'mongodb';

export const DEFAULT_DATABASE_PORTS: Readonly<Record<DatabaseEngine, number>> = {
  postgresql: 5432,
  mysql: 3306,
  redis: 6379,
  mongodb: 27017,
};

/**
 * A TLS mode, with PostgreSQL's names: `prefer` falls back to plaintext, `require` encrypts without verification,
 * `verify-ca` verifies the CA, and `verify-full` also verifies the host name.
 */
export type DatabaseTlsMode = 'disable' | 'prefer' | 'require' | 'verify-ca' | 'verify-full';

/** A database's address and TLS settings. It contains no secrets. */
export interface DatabaseAddress {
  readonly engine: DatabaseEngine;
  /**
   * A host name or IP address, or an absolute path: the socket's folder for PostgreSQL, the socket for MySQL. As in
   * libpq, PostgreSQL may have several comma-separated hosts, but then quorate itself does not log in.
   */
  readonly host: string;
  readonly port: number;
  /** The port of each host, if they differ. */
  readonly ports?: readonly number[];
  /** libpq's `target_session_attrs`, which selects among several hosts. */
  readonly sessions?: string;
  /** The database name. For Redis, a number or empty. */
  readonly database: string;
  readonly tls: DatabaseTlsMode;
  /**
   * The local PEM file with the CAs for `verify-ca` and `verify-full`, used by quorate and by programs. If absent, each
   * driver uses its default CAs.
   */
  readonly caFile?: string;
  /** The CA certificates as PEM text, for quorate's own connections. */
  readonly authority?: string;
  /** The PEM files of the client certificate that quorate presents. Programs locate these files themselves. */
  readonly clientCertificate?: { readonly certificate: string; readonly key: string };
  /** MongoDB's authentication database. Default `admin`. */
  readonly userDatabase?: string;
  /** MongoDB's replica set name, with which drivers discover the primary. */
  readonly replicaSet?: string;
}

export type DatabaseRow = Readonly<Record<string, unknown>>;

export interface DatabaseSession {
  /**
   * Runs one statement.
   * - SQL: `values` replace `$1` (PostgreSQL) or `?` (MySQL).
   * - Redis: `sql` is a space-separated command, `values` are further arguments, and the single row has the field
   * `reply`.
   * - MongoDB: `sql` is a JSON command, the value is its database (default `admin`), and the single row is the
   * response.
   * @throws QuorateError `database-denied` (insufficient privileges), `database-failed`, `database-unreachable` (the
   * connection was lost), `database-timeout`. After the last two, it is unknown whether the statement took effect.
   */
  query(sql: string, values?: readonly unknown[]): Promise<readonly DatabaseRow[]>;
  close(): Promise<void>;
}

export interface DatabaseTimeouts {
  /** The login timeout. Default 10 s. */
  readonly loginTimeoutMs?: number;
  /** The timeout for a statement, which may be waiting for a lock. Default 30 s. */
  readonly statementTimeoutMs?: number;
}

export const withDefaultTimeouts = ({
  loginTimeoutMs = 10_000,
  statementTimeoutMs = 30_000,
}: DatabaseTimeouts = {}): Required<DatabaseTimeouts> => ({
  loginTimeoutMs,
  statementTimeoutMs,
});

/**
 * Returns the client's timeout. It exceeds the statement timeout, so that the database cancels a slow statement first.
 */
export const getClientTimeoutMs = (statementTimeoutMs: number): number => 1.2 * statementTimeoutMs;

/** Logs in to databases, to verify that a credential works or no longer works. */
export interface DatabaseConnector {
  /**
   * Opens a session.
   * @throws QuorateError `database-denied` (the login was rejected), `database-unreachable` (no response, a TLS
   * failure, or the database is starting), `database-failed` (the login succeeded, but the named database is not
   * available to the user).
   */
  open(target: DatabaseAddress, user: string, password: Secret, options?: DatabaseTimeouts): Promise<DatabaseSession>;
  /**
   * Reports, without logging in, whether the target's CA file verifies the database's certificate. Returns undefined if
   * that cannot be determined.
   * @throws QuorateError `file-missing`, `file-invalid`.
   */
  isTrusted(target: DatabaseAddress): Promise<boolean | undefined>;
}

/** Reports a login that was rejected because the user is locked, so that no other password would work either. */
export class DatabaseUserDisabledError extends QuorateError {}

/**
 * Creates a driver's errors. They include only error codes, because the database's message may quote a statement that
 * contains data.
 */
export class DatabaseErrorFactory {
  readonly #serverLabel: string;
  readonly #databaseLabel: string;

  constructor(system: string, { host, port, database }: DatabaseAddress) {
    this.#serverLabel = `${system} at ${host}:${port}`;
    this.#databaseLabel = `${this.#serverLabel}, database ${database},`;
  }

  unreachable(code: unknown, hint: string): QuorateError {
    const codeSuffix = typeof code === 'string' ? ` (${code})` : '';
    return new QuorateError('database-unreachable', `${this.#serverLabel} cannot be reached${codeSuffix}`, { hint });
  }

  refused(code: string | number, hint: string, isUserDisabled = false): QuorateError {
    const ErrorClass = isUserDisabled ? DatabaseUserDisabledError : QuorateError;
    return new ErrorClass('database-denied', `${this.#serverLabel} refused the login (${code.toString()})`, { hint });
  }

  notAllowed(): QuorateError {
    return new QuorateError(
      'database-denied',
      `${this.#databaseLabel} does not allow this user to run that statement`,
      {
        hint: "Run quorate db setup FILE --account-sql to see the privileges that the connection's account needs.",
      },
    );
  }

  late(milliseconds: number): QuorateError {
    const seconds = (milliseconds / 1000).toString();
    return new QuorateError(
      'database-timeout',
      `${this.#databaseLabel} did not finish a statement within ${seconds} s`,
      {
        hint: 'The statement may be waiting for a lock. Check whether it took effect before you continue.',
      },
    );
  }

  failed(code: string | number, isReadOnly = false): QuorateError {
    return new QuorateError(
      'database-failed',
      `${this.#databaseLabel} failed with ${code.toString()}`,
      isReadOnly ? { hint: 'The database is read-only or a replica: pass the primary with --target.' } : {},
    );
  }
}

export const CONNECTION_LIMIT_HINT =
  'The database has reached its connection limit. Wait for connections to close, or raise the limit.';

/** Returns a function that quotes an identifier for the database type. */
export const createIdentifierQuoter =
  (engine: DatabaseEngine) =>
  (name: string): string =>
    engine === 'postgresql' ? `"${name.replaceAll('"', '""')}"` : `\`${name.replaceAll('`', '``')}\``;
