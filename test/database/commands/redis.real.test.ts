import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { makeIssuer } from '../../support/issuer.ts';
import { errorCode } from '../../support/quorate.ts';
import { FLAVOUR } from '../../support/server.ts';

/** Both plugins of the server, on one kind of database: Valkey speaks the protocol of Redis. Vault has one. */
describe.each(FLAVOUR === 'openbao' ? (['redis', 'valkey'] as const) : (['redis'] as const))('%s', (engine) => {
  const shared = sharedBroker({ engine, tls: 'verify-full' });

  it('is set up, and found as it was set up', async () => {
    const { run, root } = shared();
    const check = await run(['db', 'setup', 'setup.yaml', '--check'], root);
    expect(check.status, check.stderr).toBe(0);
    expect((await run(['db', 'setup', 'setup.yaml', '--yes', '--new-password'], root)).status).toBe(0);
  });

  it('gives a program a login of its own, and proves that login and session are gone', async () => {
    const { run, folder, database } = shared();
    const { host, port } = database;
    const target = `rediss://${host}:${port}/0?sslrootcert=${join(folder, 'ca.pem')}`;
    const client = `redis-cli --tls --cacert ca.pem -h "$REDIS_HOST" -p "$REDIS_PORT" --user "$REDIS_USERNAME"`;
    const ended = await run([
      ...['db', 'exec', 'write', '--prove', '--receipt', 'receipt.json', '--target', target, '--'],
      ...['sh', '-c', `${client} SET app:1 kept; ${client} SET other:1 x; ${client} FLUSHALL; echo "$REDIS_URL"`],
    ]);
    expect(ended.status, ended.stderr).toBe(0);
    const [set, other, flush, url = ''] = ended.stdout.split('\n').filter((line) => line !== '');
    expect(set).toBe('OK');
    expect(other).toMatch(/^NOPERM/);
    expect(flush).toMatch(/^NOPERM/);
    expect(url).toMatch(new RegExp(`^rediss://V_[A-Z0-9_-]+:[^:@]+@${host}:${port}/0$`));
    const receipt = JSON.parse(await readFile(join(folder, 'receipt.json'), 'utf8')) as { proof: unknown };
    expect(receipt.proof).toMatchObject({ database: { login: 'refused', session: 'ended' } });
  });

  it('gives a credential to a login with blanks and quotes in its name', async () => {
    const { run, live, root } = shared();
    const post = (path: string, body: object) =>
      callPeer(live.cluster, 0, 'POST', path, { token: live.rootToken, body });
    const issuer = makeIssuer();
    await post('sys/auth/people', { type: 'jwt' });
    await post('auth/people/config', { jwt_validation_pubkeys: [issuer.publicKey] });
    const own = { role_type: 'jwt', user_claim: 'name', bound_audiences: ['quorate'] };
    await post('auth/people/role/all', { ...own, token_policies: ['quorate-db-read-login'] });
    const jwt = issuer.token({ aud: 'quorate', name: `Zoë "Zo" O'Hara` });
    const login = await post('auth/people/login', { role: 'all', jwt });
    const env = { ...root, BAO_TOKEN: String(at(login.body, 'auth', 'client_token')) };
    const ended = await run(['db', 'creds', 'read'], env);
    expect(ended.status, ended.stderr).toBe(0);
    const { username, lease } = JSON.parse(ended.stdout) as { username: string; lease: { id: string } };
    expect(username).toMatch(/^V_[A-Z0-9_-]+$/);
    expect((await run(['db', 'renew', lease.id], env)).status).toBe(0);
    expect((await run(['db', 'revoke', lease.id], env)).status).toBe(0);
  });

  it('takes the password that an administrator has changed', async () => {
    const { run, folder, database, root } = shared();
    await database.sql('ACL DELUSER quorate_admin');
    const refused = await run(['db', 'creds', 'read', '--format', 'url', '--output', 'url']);
    expect(errorCode(refused)).toBe('database-unreachable');
    expect(refused.stderr).toContain('--new-password');
    await database.sql('ACL SETUSER quorate_admin on >another-password +acl|setuser +acl|deluser +acl|getuser +ping');
    await writeFile(join(folder, 'admin.password'), 'another-password');
    const ended = await run(['db', 'setup', 'setup.yaml', '--yes', '--new-password'], root);
    expect(ended.status, ended.stderr).toBe(0);
    expect((await run(['db', 'exec', 'read', '--', 'true'])).status).toBe(0);
  });

  // The same with either plugin.
  if (engine === 'redis') {
    it('refuses what no program of it reads, before there is a credential', async () => {
      for (const way of [
        ['--file', 'pgpass'],
        ['--file', 'my.cnf'],
        ['--preset', 'pg'],
      ]) {
        const ended = await shared().runHere(['db', 'exec', 'read', ...way, '--', 'touch', 'ran']);
        expect([ended.status, errorCode(ended)], ended.stderr).toEqual([125, 'usage']);
        expect(ended.stderr).toContain('use one of');
      }
      expect(errorCode(await shared().runHere(['db', 'creds', 'read', '--format', 'pgpass']))).toBe('usage');
    });

    it('is examined by the doctor, who finds what a restart has brought back', async () => {
      const { run, folder, database, root } = shared();
      const { host, port } = database;
      await writeFile(join(folder, 'dba'), database.root.password, { mode: 0o600 });
      const doctor = (role: string, expected: string) =>
        run(
          [
            ...['db', 'doctor', role, '--expect', expected, '--admin', 'root', '--admin-password-file', 'dba'],
            ...['--target', `rediss://${host}:${port}?sslrootcert=${join(folder, 'ca.pem')}`, '--format', 'json'],
          ],
          root,
        );
      const well = await doctor('read', 'read-only');
      expect(well.status, well.stdout).toBe(0);
      expect((await doctor('write', 'read-only')).stdout).toContain('can write');
      const old = `V_TOKEN_READ_ABCDEFGHIJ0123456789_${(Date.now() / 1000 - 3600).toFixed(0)}`;
      await database.sql(`ACL SETUSER ${old} on >pw ~* +@read\nACL SETUSER ${old.replace('READ', 'OTHERS')} on >pw`);
      await database.sql('ACL SAVE');
      await database.sql(`ACL DELUSER ${old}`);
      await database.stop();
      await database.start();
      const ill = await doctor('read', 'read-only');
      expect(ill.status, ill.stdout).toBe(5);
      expect(ill.stdout).toContain(old);
      expect(ill.stdout).not.toContain('OTHERS');
      await database.sql(`ACL DELUSER ${old}`);
    });

    it('has no password rotated that it would forget', async () => {
      const { run, root } = shared();
      const ended = await run(['db', 'rotate-root', 'app', '--second-admin', 'root', '--yes'], root);
      expect(errorCode(ended), ended.stderr).toBe('database-account-unfit');
      expect(ended.stderr).toContain('--new-password');
    });
  }
});
