import { chownSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MongoClient } from 'mongodb';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import {
  databaseFolder,
  type DatabaseUser,
  type Row,
  runnerFor,
  serve,
  sharedServer,
  type TestDatabase,
} from './database-server.ts';
import { forged } from './forge.ts';
import { LIMIT, waitUntil } from './wait.ts';

/** Undefined where there is none: for `describe.skipIf`. */
export const mongod = forged('mongodb', 'mongod');

/** Of one member, as most databases of MongoDB are at least. */
export const REPLICA_SET = 'rs0';

/**
 * Starts MongoDB. About 4 s. Its `sql` takes commands as JSON, one a line, in the database that is named or else `admin`,
 * and answers with the last reply.
 */
export async function startMongodb(): Promise<TestDatabase> {
  // Whoever runs the tests: it does not mind being root.
  const runner = runnerFor('nobody');
  const place = await databaseFolder('qmo', runner);
  const [port = 0] = await reserveFreePorts(1);
  const [data, pem] = [join(place.folder, 'data'), join(place.folder, 'both.pem')];
  await mkdir(data);
  const both = await Promise.all([place.certificateFile, place.keyFile].map((file) => readFile(file, 'utf8')));
  await writeFile(pem, both.join('\n'), { mode: 0o600 });
  // What members of the set would know each other by.
  const keyFile = join(place.folder, 'members');
  await writeFile(keyFile, 'members', { mode: 0o600 });
  for (const path of [data, pem, keyFile]) chownSync(path, runner.uid, runner.gid);
  const root = { user: 'root', password: 'pw of root' };
  const args = [
    ...['--auth', '--dbpath', data, '--port', port.toString(), '--bind_ip', '127.0.0.1', '--nounixsocket', '--quiet'],
    ...['--tlsMode', 'preferTLS', '--tlsCertificateKeyFile', pem, '--tlsCAFile', place.caFile],
    ...['--tlsAllowConnectionsWithoutCertificates', '--wiredTigerCacheSizeGB', '0.25', '--logpath', '/dev/null'],
    ...[
      '--replSet',
      REPLICA_SET,
      '--keyFile',
      keyFile,
      '--oplogSize',
      '50',
      '--setParameter',
      'diagnosticDataCollectionEnabled=false',
    ],
  ];
  const run = async (text: string, { user, password }: DatabaseUser, database = 'admin'): Promise<readonly Row[]> => {
    const client = new MongoClient(`mongodb://127.0.0.1:${port}/`, {
      ...(user === '' ? {} : { auth: { username: user, password } }),
      ...{ directConnection: true, serverSelectionTimeoutMS: LIMIT },
    });
    try {
      await client.connect();
      let reply: Row = {};
      // The others ask whether a server answers in SQL; to have logged in says it here.
      for (const line of text.split('\n').filter((one) => one.startsWith('{'))) {
        reply = await client.db(database).command(JSON.parse(line) as Row);
      }
      return [reply];
    } finally {
      await client.close();
    }
  };
  // As long as there is no user, anybody on the machine may make one.
  const first = { user: '', password: '' };
  const prepare = async (): Promise<void> => {
    const members = [{ _id: 0, host: `127.0.0.1:${port}` }];
    await run(JSON.stringify({ replSetInitiate: { _id: REPLICA_SET, members } }), first);
    const isPrimary = async (): Promise<boolean> => {
      const [row] = await run('{"hello":1}', first);
      return row?.['isWritablePrimary'] === true;
    };
    await waitUntil('it is the primary', isPrimary);
    await run(JSON.stringify({ createUser: root.user, pwd: root.password, roles: ['root'] }), first);
  };
  const server = await serve({
    ...{ place, port, root, program: mongod ?? '', args, run, stopSignal: 'SIGTERM', first, prepare },
  });
  return { ...server, sql: (text, as = root, name = 'admin') => run(text, as, name) };
}

/** Call it in a test file; the function that it returns is for inside tests. */
export const sharedMongodb = (): (() => TestDatabase) => sharedServer(startMongodb);
