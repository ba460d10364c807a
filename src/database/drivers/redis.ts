import { isIP } from 'node:net';
import { createClient, ErrorReply, TimeoutReadError } from '@redis/client';
import type { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import {
  DatabaseErrorFactory,
  type DatabaseSession,
  type DatabaseAddress,
  type DatabaseTimeouts,
  type DatabaseRow,
  withDefaultTimeouts,
} from './driver-interface.ts';
import { connectionFailureHint, buildDatabaseTlsOptions } from './tls.ts';

/** Error codes for a wrong name or password, a disabled user, or a remote login to a server in protected mode. */
const LOGIN_DENIED_CODES: ReadonlySet<string> = new Set(['WRONGPASS', 'NOAUTH', 'DENIED']);
/** Error codes of a server that is temporarily unavailable: loading its data, or a replica without its master. */
const UNAVAILABLE_CODES: ReadonlySet<string> = new Set(['LOADING', 'MASTERDOWN', 'TRYAGAIN']);

/**
 * Opens a Redis or Valkey session. Throws as `DatabaseConnector.open`. A query is a space-separated command, with the
 * values as further arguments. It returns one row with the field `reply`.
 */
export async function openRedis(
  target: DatabaseAddress,
  user: string,
  password: Secret,
  options?: DatabaseTimeouts,
): Promise<DatabaseSession> {
  const tls = await buildDatabaseTlsOptions(target);
  const { loginTimeoutMs, statementTimeoutMs } = withDefaultTimeouts(options);
  const errors = new DatabaseErrorFactory('Redis or Valkey', target);
  const client = createClient({
    RESP: 2,
    username: user,
    password: password.exposeText(),
    socket: {
      connectTimeout: loginTimeoutMs,
      // Report a lost connection to the caller instead of reconnecting.
      reconnectStrategy: false,
      ...buildSocketOptions(target, tls),
    },
    ...(target.database === '' ? {} : { database: Number(target.database) }),
    disableClientInfo: true,
    maintNotifications: 'disabled',
    commandOptions: { timeout: statementTimeoutMs, rejectInFlight: true },
  });
  // An error on an idle connection is detected at the next command.
  client.on('error', () => undefined);
  try {
    await client.connect();
  } catch (error) {
    if (client.isOpen) client.destroy();
    throw translateError(error, errors);
  }
  return {
    async query(command, values = []) {
      try {
        const reply: unknown = await client.sendCommand([...command.split(' '), ...values.map(String)]);
        return [{ reply }] satisfies readonly DatabaseRow[];
      } catch (error) {
        if (error instanceof TimeoutReadError) {
          // Discard the connection, so that a late response is never read.
          client.destroy();
          throw errors.late(statementTimeoutMs);
        }
        if (isNotAllowed(error)) {
          // A denied PING still shows that the session is open.
          if (command === 'PING') return [];
          throw errors.notAllowed();
        }
        throw translateError(error, errors);
      }
    },
    close() {
      if (client.isOpen) client.destroy();
      return Promise.resolve();
    },
  };
}

type Tls = Awaited<ReturnType<typeof buildDatabaseTlsOptions>>;

/**
 * Builds the socket options. Node verifies a certificate against `servername`, or against the host if that is an IP
 * address.
 */
function buildSocketOptions(
  { host, port }: DatabaseAddress,
  tls: Tls,
): NonNullable<NonNullable<Parameters<typeof createClient>[0]>['socket']> {
  if (tls === undefined) return { host, port };
  return { ...tls, tls: true, host, port, ...(isIP(host) === 0 ? { servername: host } : {}) };
}

/** Returns the error code, which is the first word of an error reply, or undefined if the database did not reply. */
function getErrorCode(error: unknown): string | undefined {
  return error instanceof ErrorReply ? /^[A-Z]+/.exec(error.message)?.[0] : undefined;
}

/** Reports whether the user may not run the command at all, as opposed to not on these keys. */
function isNotAllowed(error: unknown): boolean {
  return getErrorCode(error) === 'NOPERM' && /\bto run\b/.test((error as Error).message);
}

function translateError(error: unknown, errors: DatabaseErrorFactory): QuorateError {
  const code = getErrorCode(error);
  if (code === undefined || UNAVAILABLE_CODES.has(code)) {
    return errors.unreachable(code ?? (error as { readonly code?: unknown }).code, connectionFailureHint(error));
  }
  if (LOGIN_DENIED_CODES.has(code)) {
    const hint = 'Check that the credential is still valid. Redis loses unsaved ACL users when it restarts.';
    return errors.refused(code, hint);
  }
  return errors.failed(code);
}
