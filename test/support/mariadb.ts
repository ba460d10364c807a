import { join } from 'node:path';
import mysql from 'mysql2/promise';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import {
  databaseFolder,
  type DatabaseUser,
  type Row,
  runAs,
  runnerFor,
  serve,
  sharedServer,
  type TestDatabase,
} from './database-server.ts';
import { seedDatabase } from './seeds.ts';
import { LIMIT } from './wait.ts';

/** Starts MariaDB. About 4 s. One server a test file is enough: give tests databases of their own. */
export async function startMariadb(): Promise<TestDatabase> {
  const runner = runnerFor('mysql');
  const place = await databaseFolder('qmy', runner);
  const [port = 0] = await reserveFreePorts(1);
  const data = join(place.folder, 'data');
  const socket = join(place.folder, 's');
  const root = { user: 'root', password: "pw'of root" };
  // A server that starts deletes every temporary table in the folder that it shares with others.
  const temporary = `--tmpdir=${place.folder}`;
  await seedDatabase('mariadb', data, () =>
    runAs(runner, '/usr/bin/mariadb-install-db', [
      ...['--no-defaults', `--datadir=${data}`, '--auth-root-authentication-method=normal', '--skip-test-db'],
      temporary,
      ...(runner.uid === 0 ? [`--user=${runner.name}`] : []),
    ]),
  );
  const args = [
    ...['--no-defaults', `--datadir=${data}`, `--socket=${socket}`, `--port=${port}`, temporary],
    ...['--bind-address=127.0.0.1', `--pid-file=${join(place.folder, 'pid')}`, '--skip-name-resolve'],
    ...['--innodb-flush-log-at-trx-commit=0', '--innodb-buffer-pool-size=16M', '--skip-log-bin'],
    ...[`--ssl-cert=${place.certificateFile}`, `--ssl-key=${place.keyFile}`, '--character-set-server=utf8mb4'],
  ];
  const run = async (text: string, { user, password }: DatabaseUser, database?: string): Promise<readonly Row[]> => {
    const connection = await mysql.createConnection({
      host: '127.0.0.1',
      port,
      ...{ user, password },
      ...omitUndefined({ database }),
      multipleStatements: true,
      // Accounts may require it; the tests of quorate's own TLS are elsewhere.
      ssl: { rejectUnauthorized: false },
      connectTimeout: LIMIT,
    });
    try {
      const [rows] = await connection.query(text);
      return rows as unknown as readonly Row[];
    } finally {
      await connection.end();
    }
  };
  const first = { user: 'root', password: '' };
  const quoted = root.password.replaceAll("'", "''");
  const prepare = (): Promise<unknown> =>
    run(
      `SET PASSWORD FOR root@localhost = PASSWORD('${quoted}');
     CREATE USER IF NOT EXISTS root@'127.0.0.1' IDENTIFIED BY '${quoted}';
     GRANT ALL PRIVILEGES ON *.* TO root@'127.0.0.1' WITH GRANT OPTION;
     SET PASSWORD FOR root@'127.0.0.1' = PASSWORD('${quoted}');
     DELETE FROM mysql.global_priv WHERE user = ''; FLUSH PRIVILEGES; CREATE DATABASE app`,
      first,
    );
  return serve({
    ...{ place, port, root, program: '/usr/sbin/mariadbd', args, run, stopSignal: 'SIGTERM' },
    ...{ prepare, first },
  });
}

/** Call it in a test file; the function that it returns is for inside tests. */
export const sharedMariadb = (): (() => TestDatabase) => sharedServer(startMariadb);
