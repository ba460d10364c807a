// Servers: none
import { beforeAll, expect, it } from 'vitest';
import { readMysqlGrants } from '../../src/database/mysql-accounts.ts';
import { connectAsSecondAdmin } from '../../src/database/root/second-database-admin.ts';
import type { DatabaseSession, DatabaseAddress } from '../../src/database/drivers/driver-interface.ts';
import { databaseConnector } from '../../src/database/drivers/connector.ts';
import { Secret } from '../../src/core/secret.ts';
import { codeOf } from '../support/errors.ts';
import { sharedMariadb } from '../support/mariadb.ts';

const mariadb = sharedMariadb();
const target = (): DatabaseAddress => {
  const { host, port } = mariadb();
  return { engine: 'mysql', host, port, database: '', tls: 'disable' };
};
const open = (user: string, password: string): Promise<DatabaseSession> =>
  databaseConnector.open(target(), user, Secret.fromText(password));

/** As a statement takes it where backslashes mean nothing. */
const quote = (text: string): string => `'${text.replaceAll("'", "''")}'`;
const ACCOUNT = `o'dd@na\\me`;

// "x" is then a name, and \' the end of a text after a backslash.
beforeAll(async () => {
  const { sql } = mariadb();
  await sql("SET GLOBAL sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'");
  await sql(
    ["app@one'@'%' IDENTIFIED BY 'pw one", "app@two'@'%' IDENTIFIED BY 'pw two", "weak@ba'@'%' IDENTIFIED BY 'pw weak"]
      .map((user) => `CREATE USER '${user}'`)
      .join(';'),
  );
  await sql(`CREATE USER ${quote(ACCOUNT)}@'%' IDENTIFIED BY 'pw before'`);
  await sql("GRANT SUPER, CREATE USER, PROCESS ON *.* TO 'app@one'@'%', 'app@two'@'%'");
  await sql("GRANT SELECT ON mysql.* TO 'app@one'@'%', 'weak@ba'@'%'; GRANT PROCESS ON *.* TO 'weak@ba'@'%'");
});

it('tells accounts with an @ in their names apart, whatever the quotes mean to the server', async () => {
  const session = await open('app@one', 'pw one');
  const { name, own, supers } = await readMysqlGrants(session);
  await session.close();
  expect(name).toBe('app@one');
  expect([...own].sort()).toEqual(['CREATE USER', 'PROCESS', 'SUPER']);
  expect([...supers].sort()).toEqual(['app@one', 'app@two', 'root']);
});

it('lets a second administrator help such an account', async () => {
  const admin = (user: string, password: string) =>
    connectAsSecondAdmin(databaseConnector, {
      target: target(),
      user,
      password: Secret.fromText(password),
      account: ACCOUNT,
    });
  const weak = await admin('weak@ba', 'pw weak');
  expect(await codeOf(weak.check())).toBe('database-account-unfit');
  await weak.close();
  const second = await admin('app@one', 'pw one');
  await second.check();
  await second.setPassword(Secret.fromText(`it's\\' new`));
  const session = await open(ACCOUNT, `it's\\' new`);
  expect(await second.sessions()).toHaveLength(1);
  await Promise.all([session.close(), second.close()]);
  expect(await mariadb().canLogIn({ user: ACCOUNT, password: 'pw before' })).toBe(false);
});
