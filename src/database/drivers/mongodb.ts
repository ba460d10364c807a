import { omitUndefined } from '../../core/omit-undefined.ts';
import { MongoClient, type MongoClientOptions, MongoNetworkTimeoutError, MongoServerError } from 'mongodb';
import type { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import {
  DatabaseErrorFactory,
  type DatabaseSession,
  type DatabaseAddress,
  type DatabaseTimeouts,
  withDefaultTimeouts,
} from './driver-interface.ts';
import { connectionFailureHint, buildDatabaseTlsOptions } from './tls.ts';

/** https://github.com/mongodb/mongo/blob/master/src/mongo/base/error_codes.yml */
const AUTHENTICATION_FAILED = 18;
const UNAUTHORIZED = 13;
/** Error codes for a shutdown, a step-down, or a temporarily missing primary. */
const UNAVAILABLE_CODES: ReadonlySet<unknown> = new Set([91, 189, 11600, 11602, 13436]);
const NOT_PRIMARY = 10107;

/** Opens a MongoDB session. Throws as `DatabaseConnector.open`. */
export async function openMongodb(
  target: DatabaseAddress,
  user: string,
  password: Secret,
  options?: DatabaseTimeouts,
): Promise<DatabaseSession> {
  const { host, port, replicaSet, userDatabase = 'admin' } = target;
  const tls = await buildDatabaseTlsOptions(target);
  const { loginTimeoutMs, statementTimeoutMs } = withDefaultTimeouts(options);
  const errors = new DatabaseErrorFactory('MongoDB', target);
  const client = new MongoClient(`mongodb://${host.includes(':') ? `[${host}]` : host}:${port}/`, {
    auth: { username: user, password: password.exposeText() },
    authSource: userDatabase,
    ...(replicaSet === undefined ? { directConnection: true } : { replicaSet }),
    ...(tls === undefined ? { tls: false } : { ...toDriverTlsOptions(tls), tls: true }),
    // A single connection, so that the credential has one session.
    maxPoolSize: 1,
    connectTimeoutMS: loginTimeoutMs,
    socketTimeoutMS: statementTimeoutMs,
    serverSelectionTimeoutMS: loginTimeoutMs,
    retryReads: false,
    retryWrites: false,
  });
  // Without a listener, an error on an idle connection would crash the process.
  client.on('error', () => undefined);
  try {
    await client.connect();
  } catch (error) {
    await client.close();
    throw translateError(error, errors);
  }
  return {
    async query(command, [database = 'admin'] = []) {
      try {
        const document = JSON.parse(command) as Readonly<Record<string, unknown>>;
        return [await client.db(String(database)).command(document)];
      } catch (error) {
        if (error instanceof MongoNetworkTimeoutError) {
          // Discard the connection and its late response. Do not await `close`, which would also wait for the server.
          client.close().catch(() => undefined);
          throw errors.late(statementTimeoutMs);
        }
        if (getErrorCode(error) === UNAUTHORIZED) throw errors.notAllowed();
        throw translateError(error, errors);
      }
    },
    async close() {
      await client.close().catch(() => undefined);
    },
  };
}

type Tls = NonNullable<Awaited<ReturnType<typeof buildDatabaseTlsOptions>>>;

/**
 * Selects the TLS options that the driver accepts: it rejects unknown ones. Node's default minimum is already TLS 1.2.
 */
function toDriverTlsOptions({ ca, rejectUnauthorized, checkServerIdentity }: Tls): MongoClientOptions {
  return omitUndefined({ ca, rejectUnauthorized, checkServerIdentity });
}

const getErrorCode = (error: unknown): number | string | undefined =>
  error instanceof MongoServerError ? error.code : undefined;

/** Returns the innermost cause. The driver wraps system errors, sometimes twice. */
function rootCause(error: unknown): unknown {
  const { cause } = (error ?? {}) as { readonly cause?: unknown };
  return cause instanceof Error ? rootCause(cause) : error;
}

function translateError(error: unknown, errors: DatabaseErrorFactory): QuorateError {
  const code = getErrorCode(error);
  if (code === undefined || UNAVAILABLE_CODES.has(code)) {
    const cause = rootCause(error);
    return errors.unreachable((cause as { readonly code?: unknown }).code, connectionFailureHint(cause));
  }
  if (code === AUTHENTICATION_FAILED) {
    return errors.refused(
      code,
      'Check that the credential is still valid, and that the user is defined in the admin database.',
    );
  }
  return errors.failed(code, code === NOT_PRIMARY);
}
