// Servers: none
import { describe, expect, it } from 'vitest';
import { countOtherSessions, openDynamicUserSession } from '../../src/database/verify-user-revoked.ts';
import type { DatabaseCredential } from '../../src/database/lease.ts';
import type { DatabaseAddress } from '../../src/database/drivers/driver-interface.ts';
import { databaseConnector } from '../../src/database/drivers/connector.ts';
import { Secret } from '../../src/core/secret.ts';
import { sharedMariadb } from '../support/mariadb.ts';
import { sharedPostgres } from '../support/postgres.ts';

describe.each([
  { engine: 'postgresql', server: sharedPostgres(), drop: 'DROP ROLE "a@b"' },
  { engine: 'mysql', server: sharedMariadb(), drop: "DROP USER 'a@b'@'%'" },
] as const)('a login of $engine', ({ engine, server, drop }) => {
  it('closes itself by its own rights, and sees that nothing is left of it', async () => {
    const { port, sql } = server();
    const user = { user: 'a@b', password: 'pw' };
    await sql(
      engine === 'postgresql'
        ? `CREATE ROLE "a@b" LOGIN PASSWORD 'pw'`
        : `CREATE USER 'a@b'@'%' IDENTIFIED BY 'pw'; GRANT SELECT ON app.* TO 'a@b'@'%'`,
    );
    const target: DatabaseAddress = { engine, host: '127.0.0.1', port, database: 'app', tls: 'disable' };
    const lease = { id: 'database/creds/r/x', ttl: 60, expires: 0, renewable: true };
    const credential: DatabaseCredential = { username: 'a@b', password: Secret.fromText('pw'), lease };
    const program = await databaseConnector.open(target, 'a@b', credential.password);
    await program.query('SELECT 1');
    const ownSession = await openDynamicUserSession(databaseConnector, target, credential);
    expect(await countOtherSessions(program, engine)).toBe(1);
    expect(await ownSession.closeLogin()).toBe(true);
    await expect(program.query('SELECT 1')).rejects.toThrow();
    expect(await server().canLogIn(user)).toBe(false);
    // As a role does whose statements end no sessions.
    await sql(drop);
    expect(await ownSession.ask()).toEqual({ session: 'none', login: 'refused' });
    await program.close();
  });
});
