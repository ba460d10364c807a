import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer } from '../../support/cluster.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { itOn } from '../../support/only-on.ts';
import { errorCode } from '../../support/quorate.ts';
import { CLI } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

const TODAY = 'live-today-Bx4';

describe.each(['postgresql', 'mariadb'] as const)('db rotate-root on %s', (engine) => {
  const shared = sharedBroker({ engine });
  const isPg = engine === 'postgresql';
  /** What the server's plugin sends last for a rotation; the account's new password is in force once it was answered. */
  const commit = isPg ? 'commit' : 'COMMIT';
  const common = ['--second-admin', 'root', '--second-admin-password-file', 'second.password'];
  const old = ['--old-password-file', 'old.password'];
  const rotate = (options: readonly string[], env = shared().root) =>
    shared().runHere(['db', 'rotate-root', 'app', ...common, '--format', 'json', ...options], env);

  const setAccount = (password: string, account = 'quorate_admin') =>
    shared().database.sql(
      isPg ? `ALTER ROLE ${account} PASSWORD '${password}'` : `ALTER USER '${account}'@'%' IDENTIFIED BY '${password}'`,
    );
  const configure = (fields: object) =>
    callPeer(shared().live.cluster, 0, 'POST', 'database/config/app', { token: shared().live.rootToken, body: fields });
  /** A password that the server and this test know. */
  const begin = async (): Promise<void> => {
    await setAccount(TODAY);
    expect((await configure({ password: TODAY })).status).toBe(204);
  };
  const opens = (): Promise<boolean> => shared().database.canLogIn({ user: 'quorate_admin', password: TODAY });
  const serves = async (): Promise<boolean> =>
    (await callPeer(shared().live.cluster, 0, 'GET', 'database/creds/read', { token: shared().live.rootToken }))
      .status === 200;

  beforeAll(async () => {
    const { folder, database } = shared();
    await writeFile(join(folder, 'second.password'), database.root.password, { mode: 0o600 });
    await writeFile(join(folder, 'old.password'), `${TODAY}\n`, { mode: 0o600 });
    await writeFile(join(folder, 'wrong.password'), 'something else', { mode: 0o600 });
  });

  it('rotates, and proves it by logins; any number of times', async () => {
    await begin();
    const env = await shared().withPolicies('quorate-db-database-app-admin');
    const first = await rotate(['--yes', ...old], env);
    expect(first.status, first.stderr).toBe(0);
    expect(first.stderr).not.toContain('namespace');
    expect(JSON.parse(first.stdout)).toEqual({
      connection: 'database/app',
      account: 'quorate_admin',
      outcome: 'rotated',
      proof: { server: 'logs-in', oldPassword: 'refused' },
    });
    expect(await opens()).toBe(false);
    const again = await rotate(['--yes', ...old]);
    expect(JSON.parse(again.stdout)).toMatchObject({ proof: { oldPassword: 'refused-before' } });
    expect(await serves()).toBe(true);
  });

  if (isPg)
    it('says what keeps the password out of the log of the database, where that is missing', async () => {
      const warns = async (how: string): Promise<boolean> => {
        expect((await configure({ password_authentication: how })).status).toBe(204);
        const { stderr } = await rotate([]);
        return stderr.includes(`${CLI} write database/config/app password_authentication=scram-sha-256`);
      };
      await begin();
      expect([await warns('password'), await warns('scram-sha-256')]).toEqual([true, false]);
    });

  it('changes nothing before everything is in place', async () => {
    await begin();
    const unchanged = async (ended: Awaited<ReturnType<typeof rotate>>, code: string): Promise<void> => {
      expect(errorCode(ended), ended.stderr).toBe(code);
      expect(await opens()).toBe(true);
    };
    await unchanged(await rotate([]), 'terminal-needed');
    await unchanged(await rotate(['--yes', '--second-admin', 'quorate_admin']), 'database-account-unfit');
    const wrong = await rotate(['--yes', '--second-admin-password-file', 'wrong.password']);
    await unchanged(wrong, 'database-denied');
    expect(wrong.stderr).toContain('second administrator');
    await unchanged(await rotate(['--yes'], shared().ci), 'denied');
    await unchanged(await shared().runHere(['db', 'rotate-root', 'app', '--yes'], shared().root), 'usage');
    await unchanged(
      await shared().runHere(['db', 'rotate-root', 'nothing', ...common, '--yes'], shared().root),
      'server-error',
    );
    // An administrator without the right to alter the account.
    await shared().database.sql(
      isPg
        ? "CREATE ROLE weak LOGIN PASSWORD 'w'"
        : "CREATE USER weak@'%' IDENTIFIED BY 'w'; GRANT SELECT ON mysql.* TO weak@'%'",
    );
    await writeFile(join(shared().folder, 'weak.password'), 'w', { mode: 0o600 });
    const weak = ['--second-admin', 'weak', '--second-admin-password-file', 'weak.password'];
    const target = isPg
      ? ['--target', `postgresql://127.0.0.1:${shared().database.port}/app?sslmode=disable`]
      : ['--target', `mysql://127.0.0.1:${shared().database.port}/mysql?sslmode=disable`];
    await unchanged(await rotate(['--yes', ...weak, ...target]), 'database-account-unfit');
    shared().proxy.down();
    try {
      await unchanged(await rotate(['--yes']), 'database-unreachable');
    } finally {
      shared().proxy.up();
    }
  });

  if (isPg)
    it('refuses an account without a password', async () => {
      // What the server says of a connection that logs in by the identity service of a cloud.
      const wire = await startCuttingProxy(shared().live.cluster);
      const connection_url = 'host=127.0.0.1 user=job@project.iam dbname=app sslmode=disable';
      const details = { username: 'job@project.iam', auth_type: 'gcp_iam', connection_url };
      const body = { data: { plugin_name: 'postgresql-database-plugin', connection_details: details } };
      void wire.cut({ path: 'database/config/app', fault: { kind: 'instead', status: 200, body } });
      const ended = await rotate(['--yes'], { ...shared().root, BAO_ADDR: wire.address });
      expect(errorCode(ended), ended.stderr).toBe('database-account-unfit');
      expect(ended.stderr).toContain('gcp_iam');
    });

  it('refuses the only superuser', async () => {
    const { database } = shared();
    const root = database.root.password.replaceAll("'", "''");
    await database.sql(
      isPg
        ? "CREATE ROLE maker LOGIN CREATEROLE PASSWORD 'm'"
        : "CREATE USER maker@'%' IDENTIFIED BY 'm'; GRANT CREATE USER, PROCESS, SELECT ON *.* TO maker@'%'",
    );
    await writeFile(join(shared().folder, 'maker.password'), 'm', { mode: 0o600 });
    // MariaDB's own account for its socket is a superuser too.
    if (!isPg) await database.sql('DROP USER IF EXISTS mysql@localhost');
    expect((await configure({ username: 'root', password: database.root.password })).status).toBe(204);
    try {
      const ended = await rotate([
        '--yes',
        '--second-admin',
        'maker',
        '--second-admin-password-file',
        'maker.password',
      ]);
      expect(errorCode(ended), ended.stderr).toBe('database-account-unfit');
      expect(ended.stderr).toContain('only superuser');
      expect(await database.canLogIn(database.root), root).toBe(true);
    } finally {
      await configure({ username: 'quorate_admin', password: TODAY });
    }
  });

  it('refuses while somebody else is logged in with the account, unless that is accepted', async () => {
    await begin();
    const other = shared()
      .database.sql(isPg ? 'SELECT pg_sleep(60)' : 'SELECT SLEEP(60)', { user: 'quorate_admin', password: TODAY })
      .catch(() => undefined);
    const ids = isPg
      ? "SELECT pid AS id FROM pg_stat_activity WHERE query LIKE '%pg_sleep(60)%' AND pid <> pg_backend_pid()"
      : "SELECT id FROM information_schema.processlist WHERE info = 'SELECT SLEEP(60)'";
    const [row] = await waitUntil('it is logged in', async () => {
      const rows = await shared().database.sql(ids);
      return rows.length > 0 && rows;
    });
    const refused = await rotate(['--yes', ...old]);
    expect(errorCode(refused), refused.stderr).toBe('preflight-failed');
    expect(await opens()).toBe(true);
    const accepted = await rotate(['--yes', ...old, '--accept-sessions']);
    expect(accepted.status, accepted.stderr).toBe(0);
    const id = String(row?.['id']);
    await shared().database.sql(isPg ? `SELECT pg_terminate_backend(${id})` : `KILL ${id}`);
    await other;
  });

  it('repairs what was cut at COMMIT, in the same run or in a later one', async () => {
    await begin();
    const wire = await startCuttingProxy(shared().live.cluster);
    const env = { ...shared().root, BAO_ADDR: wire.address };
    const cutAtCommit = (): { readonly struck: () => boolean } => {
      let struck = false;
      const before = (): Promise<void> => {
        void shared()
          .proxy.cutAfter(commit)
          .then(() => {
            struck = true;
          });
        return Promise.resolve();
      };
      void wire.cut({ path: 'database/rotate-root/app', fault: { kind: 'around', before } });
      return { struck: () => struck };
    };
    const first = cutAtCommit();
    const lost = await rotate(['--yes', ...old], env);
    expect(first.struck()).toBe(true);
    expect(errorCode(lost), lost.stderr).toBe('database-password-lost');
    expect([await opens(), await serves()]).toEqual([false, false]);
    const repairer = await shared().withPolicies('quorate-db-database-app-admin');
    const repaired = await rotate(['--yes', '--repair', ...old], repairer);
    expect(repaired.status, repaired.stderr).toBe(0);
    expect(JSON.parse(repaired.stdout)).toMatchObject({ outcome: 'repaired' });
    expect(await serves()).toBe(true);
    await begin();
    const second = cutAtCommit();
    const atOnce = await rotate(['--yes', '--repair', ...old], env);
    expect(second.struck()).toBe(true);
    expect(JSON.parse(atOnce.stdout)).toMatchObject({ outcome: 'repaired', proof: { oldPassword: 'refused' } });
    expect(await serves()).toBe(true);
  });

  // The same whatever the database is.
  if (isPg) {
    it('refuses while another connection, or a setup file, has the account at the same database', async () => {
      await begin();
      const { cluster, rootToken: token } = shared().live;
      const port = shared().proxy.port.toString();
      const neighbour = {
        plugin_name: 'postgresql-database-plugin',
        // Another spelling of the same place.
        connection_url: `postgres://{{username}}:{{password}}@localhost:${port}/postgres?sslmode=disable`,
        username: 'quorate_admin',
        password: TODAY,
      };
      await callPeer(cluster, 0, 'POST', 'sys/mounts/team/databases', { token, body: { type: 'database' } });
      for (const mount of ['database', 'team/databases']) {
        const path = `${mount}/config/shop`;
        expect((await callPeer(cluster, 0, 'POST', path, { token, body: neighbour })).status).toBe(204);
        try {
          for (const options of [[], ['--repair'], ['--other-database', `${mount}/shop`]]) {
            const ended = await rotate(['--yes', ...options]);
            expect(errorCode(ended), ended.stderr).toBe('database-account-unfit');
            expect(ended.stderr).toContain(`${mount}/shop`);
          }
          expect(await opens()).toBe(true);
        } finally {
          await callPeer(cluster, 0, 'DELETE', path, { token });
        }
      }
      const setup = await readFile(join(shared().folder, 'setup.yaml'), 'utf8');
      await writeFile(join(shared().folder, 'shop.yaml'), setup.replace('name: app', 'name: shop'));
      const described = await rotate(['--yes', '--setup', 'setup.yaml', '--setup', 'shop.yaml']);
      expect(errorCode(described), described.stderr).toBe('database-account-unfit');
      expect(described.stderr).toContain('shop.yaml');
      expect(await opens()).toBe(true);
      // A login that sees its own connection alone is told so.
      const policy = ['config/app', 'reset/app', 'rotate-root/app', 'creds/*']
        .map((path) => `path "database/${path}" { capabilities = ["read", "update"] }`)
        .join('\n');
      await callPeer(cluster, 0, 'POST', 'sys/policies/acl/narrow', { token, body: { policy } });
      const narrow = await rotate(['--yes'], await shared().withPolicies('narrow', 'quorate-db-read'));
      expect(narrow.status, narrow.stderr).toBe(0);
      expect(narrow.stderr).toMatch(/may not read .*database\/config/);
      await begin();
    });

    itOn('openbao')('names the child namespaces that it does not search', async () => {
      await begin();
      const { cluster, rootToken: token } = shared().live;
      expect((await callPeer(cluster, 0, 'POST', 'sys/namespaces/north', { token, body: {} })).status).toBe(200);
      try {
        const { stderr } = await rotate([], await shared().withPolicies('quorate-db-database-app-admin'));
        expect(stderr).toContain('north/');
        expect(stderr).not.toContain('sys/namespaces');
      } finally {
        await callPeer(cluster, 0, 'DELETE', 'sys/namespaces/north', { token });
      }
    });

    it('does not verify the password with a role of another connection', async () => {
      await begin();
      const { cluster, rootToken: token } = shared().live;
      const ask = (method: string, path: string, body = {}) => callPeer(cluster, 0, method, path, { token, body });
      await shared().database.sql("CREATE ROLE depot_admin LOGIN CREATEROLE PASSWORD 'd'");
      await ask('POST', 'database/config/depot', {
        plugin_name: 'postgresql-database-plugin',
        connection_url: `postgres://{{username}}:{{password}}@127.0.0.1:${shared().proxy.port}/postgres?sslmode=disable`,
        username: 'depot_admin',
        password: 'd',
        allowed_roles: ['depot'],
      });
      await ask('POST', 'database/roles/depot', {
        db_name: 'depot',
        creation_statements: [`CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}';`],
        revocation_statements: ['DROP ROLE "{{name}}";'],
      });
      try {
        // The admin policy may not read roles.
        for (const env of [shared().root, await shared().withPolicies('quorate-db-database-app-admin')]) {
          const ended = await rotate(['--yes', '--role', 'depot'], env);
          expect(errorCode(ended), ended.stderr).toBe('usage');
          expect(await opens()).toBe(true);
        }
      } finally {
        await ask('DELETE', 'database/roles/depot');
        await ask('DELETE', 'database/config/depot');
      }
    });

    it('finds out what became of it when its answer was lost', async () => {
      await begin();
      const wire = await startCuttingProxy(shared().live.cluster);
      const env = { ...shared().root, BAO_ADDR: wire.address };
      const struck = wire.cut({ path: 'database/rotate-root/app', fault: { kind: 'before-reply' } });
      const ended = await rotate(['--yes', ...old], env);
      await struck;
      expect(ended.status, ended.stderr).toBe(0);
      expect(JSON.parse(ended.stdout)).toMatchObject({ outcome: 'rotated', proof: { oldPassword: 'refused' } });
      await begin();
      // It never arrived: nothing has changed, and that is said.
      void wire.cut({ path: 'database/rotate-root/app', fault: { kind: 'before-request' } });
      const lost = await rotate(['--yes', ...old], env);
      expect(errorCode(lost), lost.stderr).toBe('server-error');
      expect(await opens()).toBe(true);
      // Without the old password nobody can tell; the connection works.
      void wire.cut({ path: 'database/rotate-root/app', fault: { kind: 'before-reply' } });
      const unknown = await rotate(['--yes'], env);
      expect(errorCode(unknown), unknown.stderr).toBe('outcome-unknown');
      expect(await serves()).toBe(true);
    });

    it('goes on after a SIGKILL at any of its requests that change something', async () => {
      const wire = await startCuttingProxy(shared().live.cluster);
      const env = { ...shared().root, BAO_ADDR: wire.address };
      const kill = async (
        path: string,
        kind: 'before-request' | 'freeze',
        options: readonly string[],
      ): Promise<void> => {
        const struck = wire.cut({ path, fault: { kind }, skip: 0 });
        const running = shared().start(['db', 'rotate-root', 'app', ...common, '--yes', ...options], env);
        await struck;
        running.child.kill('SIGKILL');
        await running.ended;
      };
      await begin();
      await kill('database/rotate-root/app', 'freeze', []);
      expect((await rotate(['--yes'])).status).toBe(0);
      // The server has a wrong password, and the repair dies before and after the server got the right one.
      for (const kind of ['before-request', 'freeze'] as const) {
        await setAccount('lost');
        await kill('database/config/app', kind, ['--repair']);
        await setAccount('lost again');
        const ended = await rotate(['--yes', '--repair']);
        expect(JSON.parse(ended.stdout), ended.stderr).toMatchObject({ outcome: 'repaired' });
        expect(await serves()).toBe(true);
      }
    });
  }
});
