import { expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import { Secret } from '../../src/core/secret.ts';
import type { ActiveLease } from '../../src/credentials/active-lease.ts';
import type { DatabaseConnector } from '../../src/database/drivers/driver-interface.ts';
import type { DatabaseCredential } from '../../src/database/lease.ts';
import { revokeDatabaseUser } from '../../src/database/revoke.ts';

it.each([
  ['mysql', 'unknown'],
  ['postgresql', 'unknown'],
  ['redis', 'none'],
  ['mongodb', 'none'],
] as const)('the sessions of a %s user that cannot log in before its revocation are: %s', async (engine, session) => {
  const databases: DatabaseConnector = {
    isTrusted: () => Promise.resolve(undefined),
    open: () => Promise.reject(new QuorateError('database-denied', 'wrong password')),
  };
  const active = {
    secret: { username: 'u', password: Secret.fromText('p') },
    stopRenewing: () => undefined,
    revokeLease: () => Promise.resolve({ at: '2027-01-12T10:04:31Z', tries: 1 }),
    release: () => Promise.resolve('gone'),
  } as unknown as ActiveLease<DatabaseCredential>;
  const target = { engine, host: 'db', port: 1, database: 'app', tls: 'require' } as const;
  const { database } = await revokeDatabaseUser(active, {
    isLast: true,
    prove: true,
    timeoutMs: 0,
    resolveLoginTarget: () => Promise.resolve({ databases: () => Promise.resolve(databases), target }),
    issueAnother: () => Promise.reject(new QuorateError('denied', 'permission denied')),
    warn: () => undefined,
  });
  expect(database).toMatchObject({ login: 'refused', session });
});
