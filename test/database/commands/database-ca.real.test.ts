import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer } from '../../support/cluster.ts';
import { errorCode } from '../../support/quorate.ts';

/** What a program is told, and whether its client then gets in. */
const CLIENTS = {
  postgresql: { options: [], script: 'psql -Atc "SELECT 1"' },
  mariadb: { options: ['--file', 'my.cnf'], script: 'mariadb -Ne "SELECT 1"' },
} as const;

describe.each(['postgresql', 'mariadb'] as const)('a database with an authority of its own, %s', (engine) => {
  const shared = sharedBroker({ engine, tls: 'verify-full' });
  const { options, script } = CLIENTS[engine];
  const exec = (more: readonly string[], variables: Readonly<Record<string, string>> = {}) =>
    shared().run(['db', 'exec', 'read', ...options, ...more, '--', 'sh', '-c', script], {
      ...shared().ci,
      ...variables,
    });

  it('is verified by programs as the setup says, without more', async () => {
    const ended = await exec(['--prove']);
    expect([ended.status, ended.stdout], ended.stderr).toEqual([0, '1\n']);
  });

  it('is not that of other databases, whose file is in the home', async () => {
    const home = join(shared().folder, 'home');
    await mkdir(join(home, '.postgresql'), { recursive: true });
    await writeFile(join(home, '.postgresql', 'root.crt'), await readFile(shared().live.cluster.caFile));
    const ended = await exec([], { HOME: home });
    expect([ended.status, ended.stdout], ended.stderr).toEqual([0, '1\n']);
  });

  it('is asked for where a program that knows none could not verify it', async () => {
    const creds = await shared().run(['db', 'creds', 'read', '--format', 'url'], shared().ci);
    expect([creds.status, creds.stderr]).toEqual([0, expect.stringMatching(/does not trust[^]*--database-ca/)]);
    expect(creds.stdout).toMatch(/verify.(?:full|identity)/i);
    // What is written here says nothing of that.
    const silent = engine === 'postgresql' ? 'pgpass' : 'json';
    expect((await shared().run(['db', 'creds', 'read', '--format', silent], shared().ci)).stderr).toBe('');
    const named = await shared().run(
      ['db', 'creds', 'read', '--format', 'url', '--database-ca', 'ca.pem'],
      shared().ci,
    );
    expect(named.stdout, named.stderr).toContain(encodeURIComponent(join(shared().folder, 'ca.pem')));
  });

  if (engine === 'mariadb')
    it('is named to clients that read no variable for it', async () => {
      const login = '-u "$MYSQL_USER" --ssl-ca="$MYSQL_SSL_CA" --ssl-verify-server-cert "$MYSQL_DATABASE"';
      const program = ['sh', '-c', `mariadb ${login} -Ne "SELECT 1"`];
      for (const preset of [[], ['--preset', 'mysql']]) {
        const ended = await shared().run(['db', 'exec', 'read', ...preset, '--', ...program], shared().ci);
        expect([ended.status, ended.stdout], ended.stderr).toEqual([0, '1\n']);
      }
    });

  // MySQL's plugin has no other way to learn it.
  if (engine === 'postgresql')
    it('may be known to the program alone, where the server does not tell', async () => {
      const { cluster, rootToken: token } = shared().live;
      const body = { tls_ca: '', verify_connection: false };
      expect((await callPeer(cluster, 0, 'POST', 'database/config/app', { token, body })).status).toBe(204);
      const byItself = async (...more: readonly string[]) => {
        const program = ['sh', '-c', 'PGSSLROOTCERT=ca.pem psql -Atc "SELECT 1"'];
        return shared().run(['db', 'exec', 'read', ...more, '--', ...program], shared().ci);
      };
      const itself = await byItself();
      expect([itself.status, itself.stdout], itself.stderr).toEqual([0, '1\n']);
      expect(itself.stderr).toContain('--database-ca');
      // Not without it: the encryption that was asked for is not dropped.
      expect((await exec([])).stderr).toContain('root certificate');
      // Here quorate logs in by itself.
      const proving = await byItself('--prove');
      expect([proving.status, errorCode(proving)], proving.stderr).toEqual([125, 'database-authority-unknown']);
      const named = await exec(['--database-ca', 'ca.pem', '--prove']);
      expect([named.status, named.stdout], named.stderr).toEqual([0, '1\n']);
    });

  it('is verified by what the machine trusts, where that includes it', async () => {
    const bundle = join(shared().folder, 'bundle.pem');
    await writeFile(bundle, await readFile(join(shared().folder, 'ca.pem')));
    const trusted = await exec([], { SSL_CERT_FILE: bundle });
    expect([trusted.status, trusted.stdout], trusted.stderr).toEqual([0, '1\n']);
  });

  it('is tested by its setup file alone', async () => {
    const ended = await shared().run(['db', 'doctor', 'read', '--setup', 'setup.yaml'], shared().root);
    expect(ended.stdout).toContain('the test user can log in to the database');
  });
});
