import { describe, expect, it } from 'vitest';
import { sharedBroker } from '../../support/broker.ts';
import { ADMIN, doctorFor } from '../../support/doctor.ts';
import { at } from '../../support/http.ts';
import { errorCode } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';

describe.each(['postgresql', 'mariadb'] as const)('what is around a role, to db doctor on %s', (engine) => {
  const shared = sharedBroker({ engine });
  const isPg = engine === 'postgresql';
  const { ask, doctorAs, doctor, role } = doctorFor(shared, engine);

  it('says why there is no such role, and why a database takes no users', async () => {
    const message = async (...args: readonly string[]): Promise<string> => {
      const ended = await shared().runHere(['db', 'doctor', ...args], shared().root);
      expect(errorCode(ended), ended.stderr).toBe('server-error');
      return ended.stderr.replaceAll(/\s+/g, ' ');
    };
    expect(await message('reed')).toContain('no role reed at database hint Available roles:');
    expect(await message('read', '--mount', 'nowhere')).toContain('no database secrets engine is mounted at nowhere');
    const fixed = { db_name: 'app', username: 'fixed', rotation_period: 86_400 };
    await shared().database.sql(isPg ? "CREATE ROLE fixed LOGIN PASSWORD 'x'" : "CREATE USER fixed@'%'");
    expect((await ask('POST', 'database/static-roles/fixed', fixed)).status).toBe(204);
    expect(await message('fixed')).toContain('is a static role');
    await ask('DELETE', 'database/static-roles/fixed');
    const readOnly = (on: boolean): string =>
      isPg
        ? `ALTER ROLE quorate_admin SET default_transaction_read_only = ${String(on)}`
        : `SET GLOBAL read_only = ${String(on)}`;
    await shared().database.sql(readOnly(true));
    await ask('POST', 'database/reset/app', {});
    try {
      const { findings } = await doctor('read', '--expect', 'read-only');
      expect(findings.find(({ code }) => code === 'issue')?.mend).toContain('primary');
    } finally {
      await shared().database.sql(readOnly(false));
      await ask('POST', 'database/reset/app', {});
    }
  });

  it('looks at other databases of the server, and at what users of jobs left there', async () => {
    const { database } = shared();
    if (isPg) {
      const user = 'app-read-abcdefghij90-1700000000';
      await database.sql(`CREATE ROLE "${user}" LOGIN`);
      await database.sql('CREATE DATABASE reports');
      await database.sql('GRANT CREATE ON SCHEMA public TO PUBLIC', database.root, 'reports');
      await database.sql(`CREATE TABLE export (); ALTER TABLE export OWNER TO "${user}"`, database.root, 'reports');
      const { findings } = await doctor('read', '--expect', 'read-only');
      const about = findings.map((one) => `${one.level} ${one.about}`);
      expect(about).toContain('warning other-database "reports"');
      expect(about).toContain(`fault blocked-user "${user}"`);
      await database.sql('DROP DATABASE reports');
      await database.sql(`DROP ROLE "${user}"`);
      return;
    }
    await database.sql('CREATE DATABASE shop_eu; CREATE DATABASE shopXeu');
    for (const name of ['shop_eu', 'shop\\_eu'])
      await database.sql(`GRANT SELECT ON \`${name}\`.* TO quorate_admin@'%' WITH GRANT OPTION`);
    const granted = (name: string): readonly string[] => [
      `CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';`,
      "GRANT SELECT ON app.* TO '{{name}}'@'%';",
      `GRANT SELECT ON \`${name}\`.* TO '{{name}}'@'%';`,
    ];
    await role('wide', { creation_statements: granted('shop_eu'), default_ttl: 60, max_ttl: 60 });
    await role('narrow', { creation_statements: granted('shop\\_eu'), default_ttl: 60, max_ttl: 60 });
    const { findings } = await doctor('wide');
    expect(findings.find(({ code }) => code === 'other-database')?.text).toContain('shopXeu');
    expect((await doctor('narrow')).findings.map(({ code }) => code)).not.toContain('other-database');
    await database.sql('DROP DATABASE shop_eu; DROP DATABASE shopXeu');
  });

  if (!isPg)
    it('is told where users have to show a client certificate, and proves nothing then', async () => {
      const creation = `CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}' REQUIRE X509;`;
      await role('carded', { creation_statements: [creation], default_ttl: 60, max_ttl: 60 });
      expect((await doctor('carded', '--expect', 'read-only', ...ADMIN)).bad).toEqual(['warning login']);
      const env = await shared().withPolicies('quorate-db-database-operator');
      const ended = await shared().runHere(['db', 'exec', 'carded', '--prove', '--', 'true'], env);
      expect([errorCode(ended), ended.stderr]).toEqual(['usage', expect.stringContaining('client certificate')]);
    });

  it('finds sessions whose user was dropped', async () => {
    const { database } = shared();
    const create = isPg
      ? "CREATE ROLE gone LOGIN PASSWORD 'x'"
      : "CREATE USER gone@'%' IDENTIFIED BY 'x'; GRANT SELECT ON app.* TO gone@'%'";
    await database.sql(create);
    const sleeping = isPg ? 'SELECT pg_sleep(60)' : 'SELECT SLEEP(60)';
    const open = database.sql(sleeping, { user: 'gone', password: 'x' }).catch(() => undefined);
    const ids = isPg
      ? "SELECT pid AS id FROM pg_stat_activity WHERE usename = 'gone'"
      : "SELECT id FROM information_schema.processlist WHERE user = 'gone' AND info IS NOT NULL";
    const id = await waitUntil('it is logged in', async () => (await database.sql(ids))[0]?.['id']);
    await database.sql(isPg ? 'DROP ROLE gone' : "DROP USER gone@'%'");
    const { findings } = await doctor('read', '--expect', 'read-only', ...ADMIN);
    expect(findings.find(({ code }) => code === 'dropped-user-session')?.text).toContain(String(id));
    await database.sql(isPg ? `SELECT pg_terminate_backend(${String(id)})` : `KILL ${String(id)}`);
    await open;
  });

  if (isPg)
    it('finds a connection that was made by hand, by which the database may log passwords', async () => {
      await ask('POST', 'database/config/app', { password_authentication: 'password' });
      expect((await doctor('read', '--expect', 'read-only')).bad).toEqual(['warning password-log']);
      await ask('POST', 'database/config/app', { password_authentication: 'scram-sha-256' });
    });

  if (isPg)
    it('finds tables to come that a role will not be able to read', async () => {
      const { database } = shared();
      const make = 'CREATE TABLE made (); ALTER TABLE made OWNER TO app_owner; GRANT SELECT ON made TO app_read';
      const defaults = 'ALTER DEFAULT PRIVILEGES FOR ROLE app_owner IN SCHEMA public';
      await database.sql(`${make}; ${defaults} REVOKE SELECT ON TABLES FROM app_read`);
      const { bad, findings } = await doctor('read', '--expect', 'read-only');
      expect(bad).toEqual(['warning new-tables']);
      expect((await doctor('migrate', '--expect', 'migration')).bad).toEqual(['warning new-tables']);
      await database.sql(findings.find(({ code }) => code === 'new-tables')?.mend ?? '');
      expect((await doctor('read', '--expect', 'read-only')).bad).toEqual([]);
      await database.sql('DROP TABLE made');
    });
  else
    it('finds what works with the rights of a user that is gone', async () => {
      const { database } = shared();
      await database.sql("CREATE USER gone@'%'; CREATE DEFINER = gone@'%' VIEW broken AS SELECT 1 AS one");
      await database.sql("DROP USER gone@'%'");
      const { findings } = await doctor('read', '--expect', 'read-only', ...ADMIN);
      expect(findings.map(({ level, about }) => `${level} ${about}`)).toContain('fault definer "app.broken"');
      await database.sql('DROP VIEW broken');
      // A role whose users are always dropped.
      const revocation = { revocation_statements: ["DROP USER IF EXISTS '{{name}}'@'%';"] };
      expect((await ask('POST', 'database/roles/migrate', revocation)).status).toBe(204);
      expect((await doctor('migrate', '--expect', 'migration')).bad).toContain('warning definer');
    });
  if (!isPg)
    it('lets those be whom something needs as definer', async () => {
      const { database } = shared();
      await database.sql("CREATE USER `app-abcdefghij-1600000000`@'%'");
      await database.sql("CREATE DEFINER = `app-abcdefghij-1600000000`@'%' VIEW kept AS SELECT 1 AS one");
      const findings = async () => (await doctor('write', '--expect', 'read-write', ...ADMIN)).bad;
      expect(await findings()).toContain('fault user');
      await database.sql("ALTER USER `app-abcdefghij-1600000000`@'%' ACCOUNT LOCK");
      expect(await findings()).not.toContain('fault user');
      await database.sql("DROP VIEW kept; DROP USER `app-abcdefghij-1600000000`@'%'");
    });

  // The same whatever the database is.
  if (isPg) {
    it('finds a login that ends before a job does', async () => {
      const policies = ['quorate-db-database-operator', 'quorate-db-read-login'];
      const body = { policies, no_default_policy: true, ttl: '40s', explicit_max_ttl: '1m' };
      const made = await ask('POST', 'auth/token/create', body);
      const env = { ...shared().root, BAO_TOKEN: String(at(made.body, 'auth', 'client_token')) };
      expect((await doctorAs(env, 'read', '--expect', 'read-only', '--job-length', '4m')).bad).toContain(
        'fault login-ttl',
      );
    });
  }
});
