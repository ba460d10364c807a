import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { FindingJson } from '../../../src/core/diagnostic-finding.ts';
import { sharedBroker } from '../../support/broker.ts';
import { startDatabaseProxy } from '../../support/database-proxy.ts';
import { ADMIN, doctorFor } from '../../support/doctor.ts';
import { at } from '../../support/http.ts';
import { errorCode, MAIN } from '../../support/quorate.ts';
import { openTerminal } from '../../support/terminal.ts';
import { waitUntil } from '../../support/wait.ts';

describe.each(['postgresql', 'mariadb'] as const)('db doctor on %s', (engine) => {
  const shared = sharedBroker({ engine });
  const isPg = engine === 'postgresql';
  const { ask, doctorAs, doctor, users, role } = doctorFor(shared, engine);

  it('finds nothing wrong with the roles of the setup, and leaves nothing behind', async () => {
    for (const name of ['read', 'write', 'migrate']) {
      const env = await shared().withPolicies('quorate-db-database-operator', `quorate-db-${name}-login`);
      const { status, bad, findings } = await doctorAs(
        env,
        name,
        '--setup',
        'setup.yaml',
        '--job-length',
        '40m',
        ...ADMIN,
      );
      // What a migration makes without a definer that stays breaks, whatever the role's statements are.
      expect([name, bad.filter((one) => one !== 'warning definer'), status]).toEqual([name, [], 0]);
      const codes = findings.map(({ code }) => code);
      for (const code of ['ttl', 'issue', 'login', 'rights', 'revoke', 'gone', 'lease', 'user'])
        expect(codes).toContain(code);
    }
    expect(await users()).toEqual([]);
    const tables = await shared().database.sql(
      "SELECT table_name FROM information_schema.tables WHERE table_name LIKE 'quorate%'",
    );
    expect(tables).toEqual([]);
  });

  it('tells by trying what a role can do and should not, and the other way round', async () => {
    expect((await doctor('read', '--expect', 'read-write', ...ADMIN)).bad).toEqual(['fault write']);
    expect((await doctor('read', '--expect', 'migration', ...ADMIN)).bad).toEqual(['fault ddl']);
    expect((await doctor('write', '--expect', 'read-only', ...ADMIN)).bad).toEqual(['fault write']);
    const migrating = await doctor('migrate', '--expect', 'read-only', ...ADMIN);
    expect(migrating.bad).toEqual(expect.arrayContaining(['fault ddl']));
    expect(migrating.status).toBe(5);
    expect((await doctor('read', ...ADMIN)).bad).toEqual(['warning rights']);
    if (isPg) {
      await shared().database.sql('CREATE ROLE "App Power" SUPERUSER; GRANT "App Power" TO app_read');
      const { findings } = await doctor('read', '--expect', 'read-only');
      const power = findings.filter(({ code }) => code === 'power').map(({ level, text }) => `${level} ${text}`);
      expect(power).toEqual([
        'fault the role has membership in the superuser "App Power", which an application should not have',
      ]);
      await shared().database.sql('DROP ROLE "App Power"');
    }
  });

  it.each(['UPDATE', 'UPDATE (note)', 'INSERT (note)', isPg ? 'TRUNCATE' : 'DROP'])(
    'finds a read-only role that has %s on a table, and changes no row',
    async (privilege) => {
      const { database } = shared();
      const table = isPg ? 'public.ledger' : 'app.ledger';
      const user = isPg ? '"{{name}}"' : "'{{name}}'@'%'";
      await database.sql(`CREATE TABLE ${table} (id int, note text); INSERT INTO ${table} VALUES (1, 'kept')`);
      try {
        await database.sql(`GRANT ALL ON ${table} TO quorate_admin WITH GRANT OPTION`);
        await role('editing', {
          creation_statements: [
            `CREATE USER ${user} ${isPg ? 'PASSWORD' : 'IDENTIFIED BY'} '{{password}}';`,
            `GRANT SELECT, ${privilege} ON ${table} TO ${user};`,
          ],
          default_ttl: 60,
          max_ttl: 60,
        });
        const { findings } = await doctor('editing', '--expect', 'read-only', ...ADMIN);
        expect(findings.filter(({ code }) => code === 'write')).toMatchObject([
          { level: 'fault', text: `the role should be read-only, but can write to ${table}` },
        ]);
        expect(await database.sql(`SELECT note FROM ${table}`)).toEqual([{ note: 'kept' }]);
      } finally {
        await database.sql(`DROP TABLE ${table}`);
      }
    },
  );

  it('finds SQL that fails half-way, of which nothing is left', async () => {
    const half = isPg
      ? [`CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}';`, 'GRANT nothing_there TO "{{name}}";']
      : [
          `CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';`,
          "GRANT SELECT ON nowhere.nothing TO '{{name}}'@'%';",
        ];
    await role('half', { creation_statements: half, default_ttl: 60, max_ttl: 60 });
    const { bad, status, findings } = await doctor('half', ...ADMIN);
    expect([bad[0], status]).toEqual(['fault issue', 5]);
    const cause = isPg ? 'Create the database group' : 'SQL statements failed';
    expect(findings.find(({ code }) => code === 'issue')?.mend).toContain(cause);
    // MariaDB's statements cannot be undone: the user that is left has no lease, for which see below.
    if (isPg) expect(await users()).toEqual([]);
    else await Promise.all((await users()).map((name) => shared().database.sql(`DROP USER '${name}'@'%'`)));
    const closed = isPg
      ? [`CREATE ROLE "{{name}}" NOLOGIN PASSWORD '{{password}}';`]
      : [`CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}' ACCOUNT LOCK;`];
    await role('closed', { creation_statements: closed, default_ttl: 60, max_ttl: 60 });
    expect((await doctor('closed', ...ADMIN)).bad).toEqual(['fault login']);
    expect(await users()).toEqual([]);
  });

  // MariaDB and MySQL have no owners.
  if (isPg) {
    it('finds revocation that fails because the user owns something, and cleans up after itself', async () => {
      await role('owning', {
        // What it makes belongs to its group, as long as it does not step out of that.
        creation_statements: [
          `CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' IN ROLE "app_owner";`,
          `ALTER ROLE "{{name}}" SET role TO 'app_owner';`,
        ],
        revocation_statements: ['DROP ROLE "{{name}}";'],
        default_ttl: 60,
        max_ttl: 60,
      });
      const { bad, findings } = await doctor('owning', '--expect', 'migration');
      expect(bad).toContain('fault revocation');
      expect(findings.find(({ code }) => code === 'revocation')?.mend).toContain('REASSIGN OWNED');
      expect(bad).not.toContain('warning probe');
      expect(await users()).toEqual([]);
    });

    it.each([
      ['deletes', 'DROP OWNED BY "{{name}}"; DROP ROLE "{{name}}";', 'fault', 'deletes the tables'],
      [
        'reassigns',
        'REASSIGN OWNED BY "{{name}}" TO app_owner; DROP OWNED BY "{{name}}"; DROP ROLE "{{name}}";',
        'ok',
        'the table is reassigned',
      ],
    ])("reports that revocation %s the user's table", async (name, statements, level, text) => {
      await role(name, {
        creation_statements: [
          `CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' IN ROLE "app_owner";`,
          'GRANT "{{name}}" TO CURRENT_USER;',
        ],
        revocation_statements: [
          `DO $$ BEGIN IF EXISTS (SELECT FROM pg_roles WHERE rolname = '{{name}}') THEN ${statements} END IF; END $$;`,
        ],
        default_ttl: 60,
        max_ttl: 60,
      });
      const { bad, findings } = await doctor(name, '--expect', 'migration');
      expect(findings.filter(({ code }) => code === 'revocation')).toMatchObject([
        { level, text: expect.stringContaining(text) as string },
      ]);
      expect(bad).not.toContain('warning probe');
      expect(await users()).toEqual([]);
    });

    it('finds nothing wrong with a user that can make tables for its group alone', async () => {
      await role('through', {
        creation_statements: [
          `CREATE ROLE "{{name}}" LOGIN NOINHERIT PASSWORD '{{password}}' IN ROLE "app_owner";`,
          `ALTER ROLE "{{name}}" SET role TO 'app_owner';`,
        ],
        revocation_statements: [
          "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}';",
          'DROP ROLE "{{name}}";',
        ],
        default_ttl: 60,
        max_ttl: 60,
      });
      const { bad, findings } = await doctor('through', '--expect', 'migration', ...ADMIN);
      expect(bad).toEqual([]);
      expect(findings.map(({ code }) => code)).toContain('revocation');
      expect(await users()).toEqual([]);
    });
  }

  it('finds users that no lease belongs to, and drops none by itself', async () => {
    const { database } = shared();
    const [orphan, busy] = isPg
      ? ['app-read-abcdefghij12-1700000000', 'app-read-abcdefghij34-1700000000']
      : ['app-abcdefghij-1700000000', 'app-klmnopqrst-1700000000'];
    for (const name of [orphan, busy]) {
      await database.sql(
        isPg
          ? `CREATE ROLE "${name}" LOGIN PASSWORD 'x'`
          : `CREATE USER '${name}'@'%' IDENTIFIED BY 'x'; GRANT SELECT ON app.* TO '${name}'@'%'`,
      );
    }
    const open = database
      .sql(isPg ? 'SELECT pg_sleep(60)' : 'SELECT SLEEP(60)', { user: busy, password: 'x' })
      .catch(() => undefined);
    const sessions = isPg
      ? `SELECT 1 AS one FROM pg_stat_activity WHERE usename = '${busy}'`
      : `SELECT 1 AS one FROM information_schema.processlist WHERE user = '${busy}'`;
    await waitUntil('somebody is logged in', async () => (await database.sql(sessions)).length > 0);
    const living = await shared().runHere(['db', 'doctor', 'read', ...ADMIN, '--format', 'json'], shared().root);
    const { findings } = JSON.parse(living.stdout) as { findings: FindingJson[] };
    const found = findings.filter(({ code }) => code === 'user').map(({ about, level }) => `${level} ${about}`);
    expect(found.sort()).toEqual([`fault user "${orphan}"`, `fault user "${busy}"`].sort());
    expect(findings.find(({ about }) => about.includes(busy))?.text).toContain('has an open session');
    expect([...(await users())].sort()).toEqual([orphan, busy].sort());
    const kill = isPg
      ? `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '${busy}'`
      : `KILL USER '${busy}'`;
    await database.sql(kill);
    await open;
    for (const name of [orphan, busy]) await database.sql(isPg ? `DROP ROLE "${name}"` : `DROP USER '${name}'@'%'`);
  });

  if (isPg)
    it('does not pass a new user without a lease, alone or beside a user that has one', async () => {
      const { database, root } = shared();
      const checkUsers = async (): Promise<string[]> => {
        const { findings } = await doctorAs(root, 'read', '--expect', 'read-only');
        return findings
          .filter(({ code }) => code === 'user')
          .map(({ level, about, text }) => `${level} ${about} ${text}`);
      };
      const orphan = `app-read-abcdefghij90-${Math.floor(Date.now() / 1000)}`;
      await database.sql(`CREATE ROLE "${orphan}" LOGIN`);
      expect(await checkUsers()).toEqual([expect.stringMatching(`^warning user "${orphan}" no lease`)]);
      const lease = at((await ask('GET', 'database/creds/read')).body, 'lease_id');
      expect(await checkUsers()).toEqual([expect.stringMatching(`^warning .*1 of these 2 users.*${orphan}`)]);
      await database.sql(`DROP ROLE "${orphan}"`);
      expect(await checkUsers()).toEqual([
        expect.stringMatching('^ok user 1 database user .* matches a separate lease'),
      ]);
      await ask('PUT', 'sys/leases/revoke', { lease_id: lease, sync: true });
    });

  // The same words on both.
  if (isPg)
    it('drops one at a terminal, by its typed name', async () => {
      const { database, folder, root } = shared();
      const [one, two] = ['app-read-abcdefghij56-1700000000', 'app-read-abcdefghij78-1700000000'];
      for (const name of [one, two])
        await database.sql(`CREATE ROLE "${name}" LOGIN; GRANT SELECT ON item TO "${name}"`);
      const line = [MAIN, 'db', 'doctor', 'read', '--expect', 'read-only', ...ADMIN];
      const terminal = openTerminal(process.execPath, line, { cwd: folder, env: root, columns: 160, rows: 60 });
      await terminal.waitFor(`${one} has no lease on this server. It can be dropped`);
      await terminal.waitFor("Type the user's name");
      terminal.clear();
      terminal.enter(one);
      await terminal.waitFor(`${two} has no lease on this server. It can be dropped`);
      await terminal.waitFor("Type the user's name");
      terminal.press('enter');
      expect((await terminal.exit).code).toBe(5);
      expect(await users()).toEqual([two]);
      await database.sql(`DROP OWNED BY "${two}"; DROP ROLE "${two}"`);
    });

  // The same whatever the database is.
  if (isPg) {
    it('leaves no credential behind when the administrator cannot log in', async () => {
      await writeFile(join(shared().folder, 'mistyped.password'), 'mistyped', { mode: 0o600 });
      const mistyped = ['--admin', 'root', '--admin-password-file', 'mistyped.password'];
      const ended = await shared().runHere(['db', 'doctor', 'read', ...mistyped], shared().root);
      expect(errorCode(ended), ended.stderr).toBe('database-denied');
      expect(await users()).toEqual([]);
    });

    it('leaves no credential behind when the database cannot be reached any more from here', async () => {
      // Another way than the server's, which goes on working.
      const way = await startDatabaseProxy(shared().database);
      const target = `postgresql://127.0.0.1:${way.port}/app?sslmode=disable`;
      const cut = way.cutAfter('information_schema.tables');
      const ended = await shared().runHere(['db', 'doctor', 'read', '--target', target], shared().root);
      await cut;
      expect(errorCode(ended), ended.stderr).toBe('database-unreachable');
      expect(await users()).toEqual([]);
    });

    it('finds leases that are stuck on a dead database', async () => {
      await role('brief', {
        creation_statements: [`CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}';`],
        default_ttl: 4,
        max_ttl: 4,
      });
      const lease = String(at((await ask('GET', 'database/creds/brief')).body, 'lease_id'));
      shared().proxy.down();
      try {
        await waitUntil('it is overdue', async () => {
          const { body } = await ask('POST', 'sys/leases/lookup', { lease_id: lease });
          return Number(at(body, 'data', 'ttl')) < 0;
        });
        const { bad, status } = await doctor('read', '--expect', 'read-only');
        expect([bad, status]).toEqual([['fault issue', 'fault lease', 'warning user'], 5]);
      } finally {
        shared().proxy.up();
      }
      await ask('POST', 'sys/leases/revoke', { lease_id: lease, sync: true });
      expect(await users()).toEqual([]);
    });
  }
});
