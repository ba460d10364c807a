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

/** Wrong name or password, or the user was switched off; a protected server that nobody may log in to from afar. */
const DENIED: ReadonlySet<string> = new Set(['WRONGPASS', 'NOAUTH', 'DENIED']);
/** Reading its data in; a replica without its master. */
const UNAVAILABLE_CODES: ReadonlySet<string> = new Set(['LOADING', 'MASTERDOWN', 'TRYAGAIN']);

/**
 * Throws as `Databases.open` says. A statement of the session is a command, whose words are parted by blanks, with the
 * values as further words; the one row that comes back has the reply as `reply`.
 */
export async function openRedis(
  target: DatabaseAddress,
  user: string,
  password: Secret,
  options?: DatabaseTimeouts,
): Promise<DatabaseSession> {
  const tls = await buildDatabaseTlsOptions(target);
  const { timeout, statementTimeout } = withDefaultTimeouts(options);
  const errors = new DatabaseErrorFactory('Redis or Valkey', target);
  const client = createClient({
    RESP: 2,
    username: user,
    password: password.exposeText(),
    socket: {
      connectTimeout: timeout,
      // What breaks is for the caller to know.
      reconnectStrategy: false,
      ...buildSocketOptions(target, tls),
    },
    ...(target.database === '' ? {} : { database: Number(target.database) }),
    disableClientInfo: true,
    maintNotifications: 'disabled',
    commandOptions: { timeout: statementTimeout, rejectInFlight: true },
  });
  // A connection that breaks while nobody waits for it is noticed at the next command.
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
          // What answers too late is nobody's.
          client.destroy();
          throw errors.late(statementTimeout);
        }
        if (isNotAllowed(error)) {
          // Whoever may not even ask this has a session that is open.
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

/** Node checks the name of a certificate against `servername`, or against an address where that is the host. */
function buildSocketOptions(
  { host, port }: DatabaseAddress,
  tls: Tls,
): NonNullable<NonNullable<Parameters<typeof createClient>[0]>['socket']> {
  if (tls === undefined) return { host, port };
  return { ...tls, tls: true, host, port, ...(isIP(host) === 0 ? { servername: host } : {}) };
}

/** The first word of an error, which is its kind; undefined where the database did not say anything. */
function codeOf(error: unknown): string | undefined {
  return error instanceof ErrorReply ? /^[A-Z]+/.exec(error.message)?.[0] : undefined;
}

/** A command that the user may not run; not one that it may run on other keys. */
function isNotAllowed(error: unknown): boolean {
  return codeOf(error) === 'NOPERM' && /\bto run\b/.test((error as Error).message);
}

function translateError(error: unknown, errors: DatabaseErrorFactory): QuorateError {
  const code = codeOf(error);
  if (code === undefined || UNAVAILABLE_CODES.has(code)) {
    return errors.unreachable(code ?? (error as { readonly code?: unknown }).code, connectionFailureHint(error));
  }
  if (DENIED.has(code)) {
    const hint = 'Check that the credential is still valid. Redis loses unsaved ACL users when it restarts.';
    return errors.refused(code, hint);
  }
  return errors.failed(code);
}
