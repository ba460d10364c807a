import { expect, it } from 'vitest';
import type { VaultSession } from '../../src/database/vault-session.ts';
import { issueDatabaseCredential } from '../../src/database/lease.ts';
import { QuorateError } from '../../src/core/errors.ts';

const answering = (error: string): VaultSession =>
  ({ request: () => Promise.resolve({ status: 500, body: {}, errors: [error] }) }) as unknown as VaultSession;

/** What OpenBao 2.7.2 answers where the database refuses. */
it.each([
  ["response returned from Conn: ERR Usernames can't contain spaces or null characters", 'quorate db exec'],
  ['error verifying connection: response returned from Conn: WRONGPASS invalid username-password', '--new-password'],
  ['failed to connect: FATAL: password authentication failed for user "x" (SQLSTATE 28P01)', '--new-password'],
  ['failed to execute query: ERROR: role "app_write" does not exist (SQLSTATE 42704)', '--account-sql'],
  ['error verifying connection: dial tcp 127.0.0.1:6379: connect: connection refused', 'Make the database reachable'],
])('says what helps when no credential is made: %s', async (answer, hint) => {
  const error: unknown = await issueDatabaseCredential(answering(answer), 'database', 'read').catch(
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(QuorateError);
  expect((error as QuorateError).hint).toContain(hint);
});
