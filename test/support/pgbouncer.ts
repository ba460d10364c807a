import { chownSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import pg from 'pg';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { databaseFolder, runnerFor, startServer, type TestDatabase } from './database-server.ts';
import { waitUntil } from './wait.ts';

type PoolMode = 'session' | 'transaction' | 'statement';

/**
 * A real PgBouncer in front of PostgreSQL. `asks`: it takes each login's password from the database, as its
 * documentation advises for users that come and go; else it has those in `users`, and does not notice that one has gone.
 * @returns its port.
 */
export async function startPgbouncer(
  { port: behind, root }: TestDatabase,
  mode: PoolMode,
  { asks, users = {} }: { readonly asks: boolean; readonly users?: Readonly<Record<string, string>> },
): Promise<number> {
  const place = await databaseFolder('qpb', runnerFor('postgres'));
  const [port = 0] = await reserveFreePorts(1);
  const query = [`auth_user = ${root.user}`, 'auth_query = SELECT usename, passwd FROM pg_shadow WHERE usename = $1'];
  const settings = [
    ...['[databases]', `* = host=127.0.0.1 port=${behind}`, '[pgbouncer]'],
    ...['listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir ='],
    ...['auth_type = scram-sha-256', `auth_file = ${join(place.folder, 'users')}`, `pool_mode = ${mode}`],
    ...(asks ? query : []),
  ];
  const known = Object.entries({ ...users, [root.user]: root.password });
  const files = {
    'pgbouncer.ini': settings.join('\n'),
    'users': known.map(([name, password]) => `"${name}" "${password}"`).join('\n'),
  };
  for (const [name, text] of Object.entries(files)) {
    await writeFile(join(place.folder, name), `${text}\n`, { mode: 0o600 });
    chownSync(join(place.folder, name), place.runner.uid, place.runner.gid);
  }
  await startServer(place, '/usr/sbin/pgbouncer', ['-q', join(place.folder, 'pgbouncer.ini')]);
  await waitUntil('PgBouncer answers', async () => {
    const client = new pg.Client({ ...root, host: '127.0.0.1', port, database: 'app' });
    client.on('error', () => undefined);
    try {
      await client.connect();
      await client.query('SELECT 1');
      return true;
    } catch {
      return false;
    } finally {
      await client.end().catch(() => undefined);
    }
  });
  return port;
}
