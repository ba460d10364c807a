// Servers: none
import { expect, it } from 'vitest';
import type { DatabaseSetupConnection, DatabaseSetupRole } from '../../../../src/database/setup/schema.ts';
import { mysqlSetupEngine as engine } from '../../../../src/database/setup/engines/mysql.ts';
import { databaseConnector } from '../../../../src/database/drivers/connector.ts';
import { Secret } from '../../../../src/core/secret.ts';
import { sharedMariadb } from '../../../support/mariadb.ts';

const mariadb = sharedMariadb();

/** The underscore stands for any character in a GRANT of MariaDB and MySQL. */
const connection = {
  'name': 'shop',
  'engine': 'mariadb',
  'host': '127.0.0.1',
  'database': 'shop_eu',
  'tls': 'disable',
  'admin': 'shop_admin',
  'admin-password-file': 'admin.password',
} as DatabaseSetupConnection;
const role = { name: 'shop-migrate', template: 'migration' } as DatabaseSetupRole;

it.each([
  ['the account that --account-sql makes', 'shop_admin'],
  ['one that was given the whole pattern', 'older_admin'],
])('a role is for its own database and no neighbour of a like name, made by %s', async (_what, admin) => {
  const { sql, host, port } = mariadb();
  const as = (user: string) =>
    databaseConnector.open(
      { engine: 'mysql', host, port, database: '', tls: 'disable' },
      user,
      Secret.fromText('a password'),
    );
  const name = `job-${admin}`;
  await sql('CREATE DATABASE IF NOT EXISTS shop_eu; CREATE DATABASE IF NOT EXISTS shopXeu');
  await sql('CREATE OR REPLACE TABLE shop_eu.item (id int); CREATE OR REPLACE TABLE shopXeu.payroll (id int)');
  const account = engine
    .accountSql({ connection: { ...connection, admin }, roles: [role] } as never)
    .replace("'...'", "'a password'")
    .replaceAll(/^--.*$/gm, '');
  await sql(admin === 'older_admin' ? account.replaceAll('\\_', '_') : account);
  const maker = await as(admin);
  for (const statement of engine.statementsOf(role, connection).creation_statements) {
    await maker.query(statement.replaceAll('{{name}}', name).replaceAll('{{password}}', 'a password'));
  }
  await maker.close();
  const job = await as(name);
  await job.query('INSERT INTO shop_eu.item VALUES (1)');
  await expect(job.query('SELECT id FROM shopXeu.payroll')).rejects.toThrow();
  await expect(job.query('DROP TABLE shopXeu.payroll')).rejects.toThrow();
  await job.close();
  expect(await sql('SELECT COUNT(*) AS items FROM shop_eu.item')).toEqual([{ items: 1 }]);
  expect(await sql('SELECT COUNT(*) AS rows_ FROM shopXeu.payroll')).toEqual([{ rows_: 0 }]);
});
