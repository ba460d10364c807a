import { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';

/** MariaDB speaks MySQL's protocol, Valkey that of Redis. */
export type DatabaseEngine = 'postgresql' | 'mysql' | 'redis' | 'mongodb';

/** Where each listens unless it is told otherwise. */
export const DEFAULT_DATABASE_PORTS: Readonly<Record<DatabaseEngine, number>> = {
  postgresql: 5432,
  mysql: 3306,
  redis: 6379,
  mongodb: 27017,
};

/**
 * How a connection is protected, in PostgreSQL's words: `prefer` falls back to plain, `require` encrypts and checks
 * nothing, `verify-ca` checks the authority, `verify-full` also the name.
 */
export type DatabaseTlsMode = 'disable' | 'prefer' | 'require' | 'verify-ca' | 'verify-full';

/** Where a database is; nothing secret. */
export interface DatabaseAddress {
  readonly engine: DatabaseEngine;
  /**
   * A name or an address; for PostgreSQL also the absolute path of a socket's folder, for MySQL of the socket. As libpq has
   * it, PostgreSQL's may be several, parted by commas, which quorate itself does not log in to.
   */
  readonly host: string;
  readonly port: number;
  /** Of several hosts, where they differ. */
  readonly ports?: readonly number[];
  /** Which of them a program wants, in libpq's words (`target_session_attrs`). */
  readonly sessions?: string;
  /** For Redis a number, or nothing. */
  readonly database: string;
  readonly tls: DatabaseTlsMode;
  /**
   * PEM file on this machine with the authorities that `verify-ca` and `verify-full` go by, for quorate and for programs;
   * without one each driver's own.
   */
  readonly caFile?: string;
  /** The same as text, for quorate's own logins. */
  readonly authority?: string;
  /** Files in PEM that quorate shows the database; programs find them by themselves. */
  readonly clientCertificate?: { readonly certificate: string; readonly key: string };
  /** For MongoDB the database in which its users are. Default `admin`. */
  readonly userDatabase?: string;
  /** For MongoDB, whose drivers then look for the primary of this replica set by themselves. */
  readonly replicaSet?: string;
}

export type DatabaseRow = Readonly<Record<string, unknown>>;

export interface DatabaseSession {
  /**
   * One statement; values stand for `$1` (PostgreSQL) or `?` (MySQL). To Redis it is a command, whose words are parted by
   * blanks; values are further words, and the one row has the answer as `reply`. To MongoDB it is a command as JSON; the
   * value is the database that it is for, by default `admin`, and the one row is the answer.
   * @throws QuorateError `database-denied` (the user may not do that), `database-failed`, `database-unreachable` (the
   *   connection broke), `database-timeout` (it did not end in time). After the last two it is not known whether it took
   *   effect.
   */
  query(sql: string, values?: readonly unknown[]): Promise<readonly DatabaseRow[]>;
  close(): Promise<void>;
}

export interface DatabaseTimeouts {
  /** Milliseconds until the login is given up. Default 10 s. */
  readonly timeout?: number;
  /** Milliseconds until a statement is given up, which may wait for somebody's lock. Default 30 s. */
  readonly statementTimeout?: number;
}

export const withDefaultTimeouts = ({
  timeout = 10_000,
  statementTimeout = 30_000,
}: DatabaseTimeouts = {}): Required<DatabaseTimeouts> => ({
  timeout,
  statementTimeout,
});

/** The database itself ends a statement that takes too long; only after this one is no longer waited for that. */
export const getClientTimeoutMs = (statementTimeout: number): number => 1.2 * statementTimeout;

/** Logging in to databases, for proofs: that a credential works, or works no more. */
export interface DatabaseConnector {
  /**
   * @throws QuorateError `database-denied` (the database refused the login itself), `database-unreachable` (no answer,
   *   TLS failed, or it is starting up), `database-failed` (the login was fine, this database is not there for it).
   */
  open(target: DatabaseAddress, user: string, password: Secret, options?: DatabaseTimeouts): Promise<DatabaseSession>;
  /**
   * Whether the authorities in the target's file vouch for the database, found out without a login; undefined where that
   * cannot be told. @throws QuorateError `file-missing`, `file-invalid`.
   */
  isTrusted(target: DatabaseAddress): Promise<boolean | undefined>;
}

/** The errors of a driver. They have codes only: the database's own text may quote a statement, and that may hold data. */
export class DatabaseErrorFactory {
  readonly #at: string;
  readonly #in: string;

  constructor(system: string, { host, port, database }: DatabaseAddress) {
    this.#at = `${system} at ${host}:${port}`;
    this.#in = `${this.#at}, database ${database},`;
  }

  unreachable(code: unknown, hint: string): QuorateError {
    const why = typeof code === 'string' ? ` (${code})` : '';
    return new QuorateError('database-unreachable', `${this.#at} cannot be reached${why}`, { hint });
  }

  refused(code: string | number, hint: string): QuorateError {
    return new QuorateError('database-denied', `${this.#at} refused the login (${code.toString()})`, { hint });
  }

  notAllowed(): QuorateError {
    return new QuorateError('database-denied', `${this.#in} does not allow this user to run that statement`, {
      hint: "Run quorate db setup FILE --account-sql to see the privileges that the connection's account needs.",
    });
  }

  late(milliseconds: number): QuorateError {
    const limit = (milliseconds / 1000).toString();
    return new QuorateError('database-timeout', `${this.#in} did not finish a statement within ${limit} s`, {
      hint: 'The statement may be waiting for a lock. Check whether it took effect before you continue.',
    });
  }

  failed(code: string | number, isReadOnly = false): QuorateError {
    return new QuorateError(
      'database-failed',
      `${this.#in} failed with ${code.toString()}`,
      isReadOnly ? { hint: 'The database is read-only or a replica: pass the primary with --target.' } : {},
    );
  }
}

export const CONNECTION_LIMIT_HINT =
  'The database has reached its connection limit. Wait for connections to close, or raise the limit.';

/** Makes an identifier of any name, as the database writes it. */
export const createIdentifierQuoter =
  (engine: DatabaseEngine) =>
  (name: string): string =>
    engine === 'postgresql' ? `"${name.replaceAll('"', '""')}"` : `\`${name.replaceAll('`', '``')}\``;
