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
  type TestDatabase,
} from './database-server.ts';
import { LIMIT } from './wait.ts';

/** Starts Oracle's MySQL, whose `mysqld` is `program`: Debian has MariaDB. About 5 s. */
export async function startMysql(program: string): Promise<TestDatabase> {
  const runner = runnerFor('mysql');
  const place = await databaseFolder('qor', runner);
  const [port = 0] = await reserveFreePorts(1);
  const data = join(place.folder, 'data');
  const root = { user: 'root', password: "pw'of root" };
  const common = ['--no-defaults', `--datadir=${data}`, `--tmpdir=${place.folder}`];
  runAs(runner, program, [...common, '--initialize-insecure']);
  const args = [
    ...[...common, `--socket=${join(place.folder, 's')}`, `--port=${port}`, '--mysqlx=OFF'],
    ...['--bind-address=127.0.0.1', `--pid-file=${join(place.folder, 'pid')}`, '--disable-log-bin'],
    ...['--innodb-flush-log-at-trx-commit=0', '--innodb-buffer-pool-size=16M', '--performance-schema=OFF'],
    ...[`--ssl-cert=${place.certificateFile}`, `--ssl-key=${place.keyFile}`],
  ];
  const run = async (text: string, as: DatabaseUser, database?: string): Promise<readonly Row[]> => {
    const connection = await mysql.createConnection({
      ...{ host: '127.0.0.1', port, ...as, ...omitUndefined({ database }) },
      ...{ multipleStatements: true, ssl: { rejectUnauthorized: false }, connectTimeout: LIMIT },
    });
    try {
      const [rows] = await connection.query(text);
      return rows as unknown as readonly Row[];
    } finally {
      await connection.end();
    }
  };
  const first = { user: 'root', password: '' };
  const password = root.password.replaceAll("'", "''");
  return serve({
    ...{ place, port, root, program, args, run, stopSignal: 'SIGTERM', first },
    prepare: () => run(`CREATE DATABASE app; ALTER USER root@localhost IDENTIFIED BY '${password}'`, first),
  });
}
