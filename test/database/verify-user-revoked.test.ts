import { expect, it } from 'vitest';
import { openDatabaseSessionMonitor } from '../../src/database/verify-user-revoked.ts';
import type { DatabaseCredential } from '../../src/database/lease.ts';
import type { DatabaseConnector } from '../../src/database/drivers/driver-interface.ts';
import { type ErrorCode, QuorateError } from '../../src/core/errors.ts';
import { Secret } from '../../src/core/secret.ts';

const target = { engine: 'postgresql', host: 'db', port: 5432, database: 'app', tls: 'require' } as const;
const credential: DatabaseCredential = {
  username: 'u',
  password: Secret.fromText('p'),
  lease: { id: 'database/creds/r/x', ttl: 60, expires: 0, renewable: true },
};

/** A database that lets a witness in, then answers its session, and every later login, with these. */
function answering(session: ErrorCode, login: ErrorCode): DatabaseConnector {
  let logins = 0;
  return {
    isTrusted: () => Promise.resolve(undefined),
    open: () => {
      if ((logins += 1) > 1) return Promise.reject(new QuorateError(login, 'no login'));
      return Promise.resolve({
        query: () => Promise.reject(new QuorateError(session, 'no answer')),
        close: () => Promise.resolve(),
      });
    },
  };
}

it.each([
  ['database-unreachable', 'database-denied', 'ended', 'refused'],
  ['database-timeout', 'database-denied', 'unknown', 'refused'],
  ['database-timeout', 'database-unreachable', 'unknown', 'unknown'],
] as const)('a session that ends with %s, and a login with %s', async (first, second, session, login) => {
  const witness = await openDatabaseSessionMonitor(answering(first, second), target, credential);
  expect(await witness.ask()).toEqual({ session, login });
});
