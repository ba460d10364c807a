import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { createIdentifierQuoter } from '../../../src/database/drivers/driver-interface.ts';
import { sharedBroker } from '../../support/broker.ts';
import { doctorFor } from '../../support/doctor.ts';

/** Names that databases allow: capitals, blanks, dots, quotes, wildcards, letters of other languages. */
const DATABASE = `Shop.EU_50% "ünïcode" it's \`so\``;
const TABLE = `Bestellung "Ä".\`1\``;

describe.each(['postgresql', 'mariadb'] as const)('names that need quotes, on %s', (engine) => {
  const shared = sharedBroker({ engine });
  const isPg = engine === 'postgresql';
  const quote = createIdentifierQuoter(isPg ? 'postgresql' : 'mysql');
  const { ask, doctor, role } = doctorFor(shared, engine);

  it('are those of the database, wherever quorate writes them', async () => {
    const { database, proxy, run } = shared();
    const [group, name] = ['Gruppe "Lesen"', encodeURIComponent(DATABASE).replaceAll("'", '%27')];
    await database.sql(`CREATE DATABASE ${quote(DATABASE)}`);
    const place = `127.0.0.1:${proxy.port}`;
    if (isPg) {
      const table = `${quote('Lager 1')}.${quote(TABLE)}`;
      await database.sql(
        `CREATE SCHEMA "Lager 1"; CREATE TABLE ${table} (id int); CREATE ROLE ${quote(group)};
         GRANT USAGE ON SCHEMA "Lager 1" TO ${quote(group)}; GRANT SELECT ON ${table} TO ${quote(group)};
         GRANT ${quote(group)} TO quorate_admin WITH ADMIN OPTION`,
        database.root,
        DATABASE,
      );
    } else {
      await database.sql(`CREATE TABLE ${quote(DATABASE)}.${quote(TABLE)} (id int)`);
      await database.sql(
        `GRANT SELECT ON ${quote(DATABASE.replaceAll(/[_%]/g, '\\$&'))}.* TO quorate_admin@'%' WITH GRANT OPTION`,
      );
    }
    const connection = await ask('POST', 'database/config/odd', {
      plugin_name: isPg ? 'postgresql-database-plugin' : 'mysql-database-plugin',
      connection_url: isPg
        ? `postgresql://{{username}}:{{password}}@${place}/${name}?sslmode=disable`
        : `{{username}}:{{password}}@tcp(${place})/${name}?tls=false`,
      username: 'quorate_admin',
      password: 'admin-password-Ax7',
      allowed_roles: ['*'],
    });
    expect(connection.status, JSON.stringify(connection.body)).toBe(204);
    await role('odd', {
      db_name: 'odd',
      creation_statements: isPg
        ? [`CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' IN ROLE ${quote(group)};`]
        : [
            `CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';`,
            `GRANT SELECT ON ${quote(DATABASE.replaceAll(/[_%]/g, '\\$&'))}.* TO '{{name}}'@'%';`,
          ],
      default_ttl: 60,
      max_ttl: 120,
    });
    const env = await shared().withPolicies('quorate-db-database-operator', 'quorate-db-database-app-admin', 'odd');
    await ask('POST', 'sys/policies/acl/odd', { policy: 'path "database/creds/odd" { capabilities = ["read"] }' });
    const ways = isPg
      ? [
          [[], 'psql -XAtwc "SELECT current_database()"'],
          [['--preset', 'url'], 'psql "$DATABASE_URL" -XAtwc "SELECT current_database()"'],
          [['--file', 'pgpass'], 'psql -XAtwc "SELECT current_database()"'],
          [['--file', 'pg-service'], 'psql -XAtwc "SELECT current_database()"'],
        ]
      : [[['--file', 'my.cnf'], 'mariadb --default-character-set=utf8mb4 "$MYSQL_DATABASE" -Ne "SELECT database()"']];
    for (const [options, script] of ways as [string[], string][]) {
      const ended = await run(['db', 'exec', 'odd', ...options, '--', 'sh', '-c', script], env);
      expect([ended.status, ended.stdout], ended.stderr).toEqual([0, `${DATABASE}\n`]);
    }
    const { bad, findings } = await doctor('odd', '--expect', 'read-only');
    expect(bad, JSON.stringify(findings, null, 1)).toEqual(
      isPg ? ['warning password-log', 'fault session'] : ['fault session', 'warning user'],
    );
  });

  it('are those of a setup, whose roles log in, migrate and are removed', async () => {
    const { database, proxy, folder, run, root } = shared();
    const [name, group] = [`Lager.EU_50% "ü" it's \`so\``, `Gruppe "Ändern" it's`];
    await database.sql(`CREATE DATABASE ${quote(name)}`);
    if (isPg) {
      await database.sql(
        `CREATE ROLE ${quote(group)}; GRANT CREATE ON SCHEMA public TO ${quote(group)};
         GRANT ${quote(group)} TO quorate_admin WITH ADMIN OPTION`,
        database.root,
        name,
      );
    } else {
      const place = quote(name.replaceAll(/[_%]/g, '\\$&'));
      await database.sql(`GRANT ALL ON ${place}.* TO quorate_admin@'%' WITH GRANT OPTION`);
    }
    const setup = {
      mount: 'lager',
      connection: {
        ...{ name: 'lager', engine, host: '127.0.0.1', port: proxy.port, database: name, tls: 'disable' },
        ...{ 'admin': 'quorate_admin', 'admin-password-file': 'admin.password' },
      },
      roles: [{ name: 'lager', template: 'migration', ...(isPg ? { group } : {}) }],
    };
    await writeFile(join(folder, 'lager.yaml'), renderYaml(setup));
    const made = await run(['db', 'setup', 'lager.yaml', '--yes'], root);
    expect(made.status, made.stderr).toBe(0);
    expect((await run(['db', 'setup', 'lager.yaml', '--check'], root)).status).toBe(0);
    const sql = 'CREATE TABLE made (id int)';
    const script = isPg
      ? `psql -XAtwc "${sql}"`
      : `mariadb --default-character-set=utf8mb4 "$MYSQL_DATABASE" -e "${sql}"`;
    const how = isPg ? [] : ['--file', 'my.cnf'];
    const args = ['db', 'exec', 'lager', '--mount', 'lager', '--prove', ...how, '--', 'sh', '-c', script];
    const ended = await run(args, root);
    expect(ended.status, ended.stderr).toBe(0);
  });

  // The same whatever the database is.
  if (isPg) {
    it('are those of a mount, too', async () => {
      const { proxy, run, root } = shared();
      const [mount, place] = ['team ü/my db', `127.0.0.1:${proxy.port}`];
      const path = encodeURI(mount);
      await ask('POST', `sys/mounts/${path}`, { type: 'database' });
      const connection = await ask('POST', `${path}/config/app`, {
        plugin_name: 'postgresql-database-plugin',
        connection_url: `postgresql://{{username}}:{{password}}@${place}/app?sslmode=disable`,
        username: 'quorate_admin',
        password: 'admin-password-Ax7',
        allowed_roles: ['*'],
      });
      expect(connection.status, JSON.stringify(connection.body)).toBe(204);
      const creation = [`CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}';`];
      const times = { default_ttl: 60, max_ttl: 120 };
      await ask('POST', `${path}/roles/one`, { db_name: 'app', creation_statements: creation, ...times });
      const made = await run(['db', 'creds', 'one', '--mount', mount], root);
      expect(made.status, made.stderr).toBe(0);
      const { lease } = JSON.parse(made.stdout) as { lease: { id: string } };
      expect(lease.id).toContain(`${mount}/creds/one/`);
      const revoked = await run(['db', 'revoke', lease.id], root);
      expect(revoked.status, revoked.stderr).toBe(0);
    });
  }
});
