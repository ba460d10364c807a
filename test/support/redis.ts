import { chownSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createClient } from '@redis/client';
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
import { LIMIT } from './wait.ts';

/** A server whose `sql` takes commands, one a line, and answers with the last reply as `reply`. */
interface TestRedis extends TestDatabase {
  /** Without TLS; `port` has it. */
  readonly plainPort: number;
}

/** Starts Redis, or Valkey. Well under a second. One server a test file is enough: give tests keys of their own. */
export async function startRedis(program = '/usr/bin/redis-server'): Promise<TestRedis> {
  const runner = runnerFor('redis');
  const place = await databaseFolder('qrd', runner);
  const [port = 0, plainPort = 0] = await reserveFreePorts(2);
  const root = { user: 'root', password: 'pw-of-root' };
  const users = join(place.folder, 'users.acl');
  await writeFile(users, `user default off\nuser ${root.user} on >${root.password} ~* &* +@all\n`, { mode: 0o600 });
  chownSync(users, runner.uid, runner.gid);
  const args = [
    ...['--bind', '127.0.0.1', '--port', plainPort.toString(), '--tls-port', port.toString()],
    ...['--tls-cert-file', place.certificateFile, '--tls-key-file', place.keyFile, '--tls-ca-cert-file', place.caFile],
    ...['--tls-auth-clients', 'no', '--aclfile', users, '--dir', place.folder, '--save', '', '--appendonly', 'no'],
  ];
  const run = async (text: string, as: DatabaseUser): Promise<readonly Row[]> => {
    const client = createClient({
      RESP: 2,
      username: as.user,
      password: as.password,
      socket: { host: '127.0.0.1', port: plainPort, reconnectStrategy: false, connectTimeout: LIMIT },
      disableClientInfo: true,
      maintNotifications: 'disabled',
    });
    client.on('error', () => undefined);
    await client.connect();
    try {
      let reply: unknown;
      for (const line of text.split('\n').filter((one) => !/^(?:#|$)/.test(one))) {
        reply = await client.sendCommand(line.split(' '));
      }
      return [{ reply }];
    } finally {
      client.destroy();
    }
  };
  const server = await serve({
    ...{ place, port, root, program, args, run, stopSignal: 'SIGTERM' },
    prepare: () => Promise.resolve(),
  });
  return { ...server, database: '', plainPort };
}

/** Call it in a test file; the function that it returns is for inside tests. */
export const sharedRedis = (): (() => TestRedis) => sharedServer(() => startRedis());
