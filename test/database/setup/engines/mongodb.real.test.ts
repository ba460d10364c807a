// Servers: none
import { describe, expect, it } from 'vitest';
import { mongodbSetupEngine as engine } from '../../../../src/database/setup/engines/mongodb.ts';
import { databaseConnector } from '../../../../src/database/drivers/connector.ts';
import { Secret } from '../../../../src/core/secret.ts';
import { codeOf } from '../../../support/errors.ts';
import { mongod, sharedMongodb } from '../../../support/mongodb.ts';

describe.skipIf(mongod === undefined)('the account of a connection to MongoDB', () => {
  const server = sharedMongodb();
  const connection = { 'engine': 'mongodb', 'database': 'app', 'admin-password-file': 'admin.password' };

  it('is judged by what it may do', async () => {
    const { sql, host, port, root } = server();
    const judge = async (admin: string, password: string): Promise<readonly string[]> => {
      const target = { engine: 'mongodb', host, port, database: 'app', tls: 'disable' } as const;
      const session = await databaseConnector.open(target, admin, Secret.fromText(password));
      try {
        return await engine.checkAccount(session, { connection: { ...connection, admin } } as never);
      } finally {
        await session.close();
      }
    };
    const make = (user: string, ...roles: readonly object[]): Promise<unknown> =>
      sql(JSON.stringify({ createUser: user, pwd: 'pw', roles }));
    expect(await codeOf(judge(root.user, root.password))).toBe('database-account-unfit');
    await make('dba', { role: 'userAdminAnyDatabase', db: 'admin' });
    expect(await judge(root.user, root.password)).toEqual([expect.stringContaining('--account-sql')]);
    await make('reader', { role: 'read', db: 'app' });
    expect(await codeOf(judge('reader', 'pw'))).toBe('database-account-unfit');
    const commands = engine.accountSql({ connection: { ...connection, admin: 'quorate_admin' } } as never);
    await sql(commands.replace('passwordPrompt()', '"pw"').replaceAll(/^db\..*?runCommand\((.*)\)$/gm, '$1'));
    expect(await judge('quorate_admin', 'pw')).toEqual([]);
    // It could not make itself one who may do more.
    const own = { user: 'quorate_admin', password: 'pw' };
    const more = JSON.stringify({ createUser: 'more', pwd: 'pw', roles: [{ role: 'root', db: 'admin' }] });
    await expect(sql(more, own)).rejects.toThrow('not authorized');
  });
});
