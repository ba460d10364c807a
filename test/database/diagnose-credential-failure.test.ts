import { expect, it } from 'vitest';
import type { VaultSession } from '../../src/database/vault-session.ts';
import { issueDatabaseCredential } from '../../src/database/lease.ts';
import { discoverDatabaseAddress } from '../../src/database/database-address.ts';
import { codeOf } from '../support/errors.ts';

/** A login with these policies, which may read nothing but itself. */
const loginWith = (...policies: readonly string[]): VaultSession =>
  ({
    request: (_method: string, path: string) =>
      Promise.resolve(
        path === 'auth/token/lookup-self'
          ? { status: 200, body: { data: { policies } }, errors: [] }
          : { status: 403, body: {}, errors: ['1 error occurred: * permission denied'] },
      ),
  }) as unknown as VaultSession;

const { signal } = new AbortController();
const FOR_READ = 'quorate-db-app-read-login';

it.each([
  ['another role', 'app-raed', [FOR_READ], 'denied'],
  ['its role', 'app-read', [FOR_READ], 'database-target-unknown'],
  ['a role that another policy may be for', 'reports', [FOR_READ, 'reporting'], 'database-target-unknown'],
])('a login of quorate db setup asks where the database of %s is', async (_, role, policies, code) => {
  expect(await codeOf(() => discoverDatabaseAddress(loginWith(...policies), 'database', role, signal))).toBe(code);
});

it('a login of quorate db setup is told which roles it is for', async () => {
  const login = loginWith('default', FOR_READ, 'quorate-db-app-migrate-login');
  await expect(issueDatabaseCredential(login, 'database', 'app-raed')).rejects.toThrow(
    'to app-read, app-migrate, but not to app-raed',
  );
});
