import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { DatabaseLeaseReport } from '../../../src/database/lease-report.ts';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer } from '../../support/cluster.ts';
import { silentPort } from '../../support/database-proxy.ts';
import { at } from '../../support/http.ts';
import { errorCode } from '../../support/quorate.ts';
import { startPgbouncer } from '../../support/pgbouncer.ts';
import { waitUntil } from '../../support/wait.ts';

const shared = sharedBroker({ engine: 'postgresql' });

let number = 0;
async function exec(
  options: readonly string[],
  script: string,
): Promise<{
  readonly status: number | null;
  readonly said: string;
  readonly receipt: DatabaseLeaseReport | undefined;
}> {
  const file = `receipt-${(number += 1)}.json`;
  const words = ['db', 'exec', ...options, '--receipt', file, '--', 'sh', '-c', script];
  const { status, stderr } = await shared().run(words);
  const text = await readFile(join(shared().folder, file), 'utf8').catch(() => undefined);
  return { status, said: stderr, receipt: text === undefined ? undefined : (JSON.parse(text) as DatabaseLeaseReport) };
}
const address = (port: number): string => `postgresql://127.0.0.1:${port}/app?sslmode=disable`;

describe('a login that the database does not let go', () => {
  beforeAll(async () => {
    await shared().database.sql('CREATE DATABASE reports');
    await shared().database.sql('GRANT CREATE ON SCHEMA public TO public', undefined, 'reports');
  });

  it('is closed at once, and who can remove it is told how', async () => {
    const { run, database, root } = shared();
    const own = 'psql -X -q -d reports -c "CREATE TABLE export (i int)"; echo "$PGUSER:$PGPASSWORD" > login; exit 3';
    // Nobody waits as long as for a database that is away.
    const { status, said, receipt } = await exec(['write', '--revoke-timeout', '1h'], own);
    expect(status).toBe(125);
    expect(said).toContain('the program exited with status 3');
    expect(said).toContain('table export in the database reports');
    expect(receipt).toMatchObject({ revoked: null, proved: false, left: { why: 'refused', closed: true } });
    const [user = '', password = ''] = (await readFile(join(shared().folder, 'login'), 'utf8')).trim().split(':');
    expect(await database.canLogIn({ user, password })).toBe(false);
    const stuck = await run(['db', 'leases', 'write'], root);
    expect([stuck.status, stuck.stdout], stuck.stderr).toEqual([2, expect.stringContaining('stuck')]);
    const advice = /: (REASSIGN .*;)$/m.exec(said)?.[1] ?? '';
    await database.sql(advice, undefined, 'reports');
    const revoked = await run(['db', 'revoke', receipt?.lease ?? '']);
    expect(revoked.status, revoked.stderr).toBe(0);
    expect(await database.sql(`SELECT 1 FROM pg_roles WHERE rolname = '${user}'`)).toEqual([]);
  });

  it.each([[[]], [['--prove']]])('is not reported as disabled if it only changed its password: %j', async (options) => {
    const { live, database, run } = shared();
    const role = (method: string, body?: object) =>
      callPeer(live.cluster, 0, method, 'database/roles/write', { token: live.rootToken, body });
    const before = await role('GET');
    // Unlike the statements of db setup, this one does not disable the user first.
    await role('POST', { revocation_statements: ['DROP ROLE IF EXISTS "{{name}}";'] });
    const script = `psql -X -d reports -c "CREATE TABLE kept (i int)" -c "ALTER ROLE CURRENT_USER PASSWORD 'changed'"`;
    const { status, said, receipt } = await exec(['write', ...options], script);
    try {
      expect(await database.canLogIn({ user: receipt?.username ?? '', password: 'changed' })).toBe(true);
      expect([status, receipt?.left?.why, receipt?.left?.closed], said).toEqual([125, 'refused', false]);
    } finally {
      await database.sql('DROP TABLE kept', undefined, 'reports');
      await role('POST', { revocation_statements: at(before.body, 'data', 'revocation_statements') });
      await run(['db', 'revoke', receipt?.lease ?? '']);
    }
  });
});

describe('a proof', () => {
  it.each(['session', 'transaction', 'statement'] as const)(
    'is given through a pooler that asks the database: %s',
    async (mode) => {
      const port = await startPgbouncer(shared().database, mode, { asks: true });
      const { status, said, receipt } = await exec(
        ['read', '--target', address(port), '--prove'],
        'psql -X -c "SELECT 1"',
      );
      expect([status, said, receipt?.proof.database?.login]).toEqual([0, '', 'refused']);
    },
  );

  it('counts the sessions of a program that logs in again and again', async () => {
    const again = 'until [ -e over ]; do psql -X -c "SELECT pg_sleep(60)"; done';
    const sees = `psql -XAtc "SELECT 'open' FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(60)'" | grep open`;
    const { status, said } = await exec(
      ['read', '--prove'],
      `(${again}) >/dev/null 2>&1 </dev/null & until ${sees}; do sleep 0.1; done`,
    );
    await writeFile(join(shared().folder, 'over'), '');
    expect(status, said).toBe(0);
    const gone = 'SELECT 1 FROM pg_stat_activity WHERE usename IS NULL AND usesysid IS NOT NULL';
    expect(await shared().database.sql(gone)).toEqual([]);
  });

  it('looks for the sessions of a user that changed its password', async () => {
    const { live, database } = shared();
    const change = `psql -X -c "ALTER ROLE CURRENT_USER PASSWORD 'changed'"`;
    const clean = await exec(['read', '--prove'], change);
    expect([clean.status, clean.receipt?.proof.database], clean.said).toEqual([
      0,
      { login: 'refused', session: 'none' },
    ]);
    const configure = (body: object) =>
      callPeer(live.cluster, 0, 'POST', 'database/roles/read', { token: live.rootToken, body });
    const before = await callPeer(live.cluster, 0, 'GET', 'database/roles/read', { token: live.rootToken });
    // These statements leave sessions open.
    await configure({ revocation_statements: ['DROP ROLE IF EXISTS "{{name}}";'] });
    try {
      const keep = 'setsid psql -X -c "SELECT pg_sleep(61)" >/dev/null 2>&1 </dev/null &';
      const sees = `psql -XAtc "SELECT 'open' FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(61)'" | grep open`;
      const { status, receipt } = await exec(
        ['read', '--prove'],
        `${keep} until ${sees}; do sleep 0.1; done; ${change}`,
      );
      expect([status, receipt?.proved, receipt?.proof.database?.session]).toEqual([125, false, 'unknown']);
    } finally {
      await database.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(61)'");
      await configure({ revocation_statements: at(before.body, 'data', 'revocation_statements') });
    }
  });

  it('that could prove nothing stops the program from starting', async () => {
    const { run, database, folder } = shared();
    const port = await startPgbouncer(database, 'session', { asks: false });
    const target = ['db', 'exec', 'read', '--target', address(database.port), '--prove'];
    const pooler = await run([...target, '--prove-at', address(port), '--', 'touch', 'ran']);
    expect([pooler.status, errorCode(pooler)], pooler.stderr).toEqual([125, 'database-denied']);
    // A certificate that this machine does not believe: the program's status must not be hidden by that afterwards.
    const strict = `postgresql://127.0.0.1:${database.port}/app?sslmode=verify-full`;
    const untrusted = await run([...target, '--prove-at', strict, '--', 'touch', 'ran']);
    expect([untrusted.status, errorCode(untrusted)], untrusted.stderr).toEqual([125, 'database-authority-unknown']);
    await expect(readFile(join(folder, 'ran'))).rejects.toThrow();
    await waitUntil('no login is left', async () => (await shared().left()) === 0);
  });

  it('says why there is none when the database went away', async () => {
    const { start, proxy, folder } = shared();
    const words = ['db', 'exec', 'read', '--target', address(proxy.port), '--prove', '--revoke-timeout', '2s'];
    const running = start([...words, '--', 'sh', '-c', 'touch up; until [ -e go ]; do sleep 0.1; done; exit 4']);
    await waitUntil('the program runs', () => existsSync(join(folder, 'up')));
    proxy.down();
    await writeFile(join(folder, 'go'), '');
    const ended = await running.ended.finally(() => {
      proxy.up();
    });
    expect(ended.status).toBe(125);
    expect(ended.stderr).toContain('the program exited with status 4');
  });
});

it('several hosts go to programs of libpq, which take the one that answers, and not to a proof', async () => {
  const { live, proxy, run } = shared();
  const configure = async (...ports: readonly number[]): Promise<void> => {
    const places = ports.map((port) => `127.0.0.1:${port}`).join(',');
    const body = {
      connection_url: `postgresql://{{username}}:{{password}}@${places}/app?sslmode=disable&target_session_attrs=read-write`,
    };
    const reply = await callPeer(live.cluster, 0, 'POST', 'database/config/app', { token: live.rootToken, body });
    expect(reply.status).toBe(204);
  };
  await configure(await silentPort(), proxy.port);
  try {
    const ask = 'psql $DATABASE_URL -XAtwc "SHOW transaction_read_only"';
    for (const way of [[], ['--file', 'pgpass'], ['--file', 'pg-service'], ['--preset', 'url']]) {
      const { stdout, stderr } = await run([
        ...['db', 'exec', 'read', ...way, '--', 'sh', '-c'],
        `${ask}; echo "$PGTARGETSESSIONATTRS"`,
      ]);
      expect(stdout, `${way.join(' ')}: ${stderr}`).toMatch(way.length === 0 ? 'off\nread-write\n' : /^off\n/);
    }
    const proving = await run(['db', 'exec', 'read', '--prove', '--', 'true']);
    expect([proving.status, errorCode(proving)]).toEqual([125, 'database-target-unknown']);
    expect(proving.stderr).toContain('--prove-at');
  } finally {
    await configure(proxy.port);
  }
});
