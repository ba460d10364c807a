import { readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import mysql from 'mysql2/promise';
import { describe, expect, it } from 'vitest';
import { databaseConnector } from '../../../src/database/drivers/connector.ts';
import type { FindingJson } from '../../../src/core/diagnostic-finding.ts';
import { Secret } from '../../../src/core/secret.ts';
import { type BrokerOptions, sharedBroker } from '../../support/broker.ts';
import { credentialOf, revokeLease } from '../../support/credential.ts';
import type { TestDatabase } from '../../support/database-server.ts';
import { ADMIN } from '../../support/doctor.ts';
import { forged } from '../../support/forge.ts';
import { startMysql } from '../../support/mysql.ts';
import { startPostgres } from '../../support/postgres.ts';
import { startRedis } from '../../support/redis.ts';
import { FLAVOUR } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

interface Newer {
  readonly name: string;
  readonly engine: BrokerOptions['engine'];
  readonly program: string | undefined;
  readonly start: (program: string) => Promise<TestDatabase>;
}

/** Releases that Debian does not have yet, once along the main path: see test/forge. */
const NEWER: readonly Newer[] = [
  {
    ...{ name: 'PostgreSQL 18', engine: 'postgresql', program: forged('postgresql', 'postgres') },
    start: (program) => startPostgres(dirname(program)),
  },
  { name: 'MySQL 9', engine: 'mysql', program: forged('mysql', 'mysqld'), start: startMysql },
  // Vault has no plugin of its own for Valkey.
  {
    name: 'Valkey 9',
    engine: FLAVOUR === 'vault' ? 'redis' : 'valkey',
    program: forged('valkey', 'valkey-server'),
    start: startRedis,
  },
];

const TEMPLATES = { read: 'read-only', write: 'read-write', migrate: 'migration' };

describe.each(NEWER)('$name', ({ engine, program, start }) => {
  describe.skipIf(program === undefined)('over TLS', () => {
    const shared = sharedBroker({ engine, tls: 'verify-full', database: () => start(program ?? '') });
    const hasKeys = engine === 'valkey' || engine === 'redis';

    it.each(Object.entries(TEMPLATES).slice(0, hasKeys ? 2 : 3))('%s', async (role, template) => {
      const { runHere, run, folder, database, root } = shared();
      await writeFile(join(folder, 'root.password'), database.root.password, { mode: 0o600 });
      const examined = await runHere(['db', 'doctor', role, '--expect', template, ...ADMIN, '--format', 'json'], root);
      const { findings } = JSON.parse(examined.stdout) as { readonly findings: readonly FindingJson[] };
      expect(findings.filter(({ level }) => level !== 'ok')).toEqual([]);
      expect(findings.map(({ code }) => code)).toContain('rights');
      const ended = await run(['db', 'exec', role, '--prove', '--receipt', `${role}.json`, '--', 'true']);
      expect(ended.status, ended.stderr).toBe(0);
      const receipt = JSON.parse(await readFile(join(folder, `${role}.json`), 'utf8')) as { readonly proof: unknown };
      expect(receipt.proof).toMatchObject({ database: { login: 'refused', session: 'ended' } });
    });

    it.skipIf(hasKeys)("has the account's password rotated", async () => {
      const { runHere, root } = shared();
      const second = ['--second-admin', 'root', '--second-admin-password-file', 'root.password'];
      const ended = await runHere(
        ['db', 'rotate-root', 'app', ...second, '--old-password-file', 'admin.password', '--yes', '--format', 'json'],
        root,
      );
      expect(ended.status, ended.stderr).toBe(0);
      expect(JSON.parse(ended.stdout)).toMatchObject({ proof: { server: 'logs-in', oldPassword: 'refused' } });
    });

    it.skipIf(engine !== 'mysql')('has every session of a pool ended, where the account may do that', async () => {
      const broker = shared();
      const { host, port, sql } = broker.database;
      const leftOf = async (sessions: number): Promise<number> => {
        const credential = await credentialOf(broker, 'read');
        const { user, password } = credential;
        const login = { host, port, user, password, ssl: { rejectUnauthorized: false } };
        const pool = await Promise.all(Array.from({ length: sessions }, () => mysql.createConnection(login)));
        for (const one of pool) one.on('error', () => undefined);
        // The server tries again by itself, too.
        await waitUntil('it is revoked', async () => (await revokeLease(broker, credential)).status === 204);
        const alive = await Promise.allSettled(pool.map((one) => one.query('SELECT 1')));
        for (const one of pool) one.destroy();
        return alive.filter(({ status }) => status === 'fulfilled').length;
      };
      expect(await leftOf(20)).toBe(0);
      await sql('REVOKE CONNECTION_ADMIN ON *.* FROM quorate_admin');
      expect(await leftOf(2)).toBe(2);
    });

    it.skipIf(engine !== 'mysql')('takes a password without TLS, by the key of the server', async () => {
      const { host, port, database, sql } = shared().database;
      await sql("CREATE USER plain IDENTIFIED BY 'a password'; GRANT SELECT ON app.* TO plain");
      const target = { engine: 'mysql', host, port, database, tls: 'disable' } as const;
      const session = await databaseConnector.open(target, 'plain', Secret.fromText('a password'));
      expect(await session.query('SELECT CURRENT_USER() AS me')).toEqual([{ me: 'plain@%' }]);
      await session.close();
    });
  });
});
