import { type ChildProcess, spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { atEnd } from './at-end.ts';
import { temporaryFolder } from './cluster.ts';
import { RUN_MARK } from './run-mark.ts';
import { waitUntil } from './wait.ts';

const started: ChildProcess[] = [];
atEnd(() => {
  for (const { pid } of started.splice(0)) if (pid !== undefined) process.kill(-pid, 'SIGKILL');
});

/** Starts RabbitMQ with the user guest. @returns the address of its management API. */
export async function startRabbitmq(program: string): Promise<string> {
  const [folder, [amqp, management, distribution, epmd]] = await Promise.all([temporaryFolder(), reserveFreePorts(4)]);
  const config = `listeners.tcp.1 = 127.0.0.1:${amqp}\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = ${management}\n`;
  await writeFile(join(folder, 'rabbitmq.conf'), config);
  await writeFile(join(folder, 'plugins'), '[rabbitmq_management].');
  const env = {
    ...RUN_MARK,
    PATH: `${dirname(program)}:${process.env['PATH']}`,
    HOME: folder,
    LANG: 'C.UTF-8',
    ERL_EPMD_ADDRESS: '127.0.0.1',
    ERL_EPMD_PORT: String(epmd),
    RABBITMQ_NODENAME: 'test@localhost',
    RABBITMQ_DIST_PORT: String(distribution),
    RABBITMQ_CONFIG_FILE: join(folder, 'rabbitmq.conf'),
    RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, 'plugins'),
    RABBITMQ_MNESIA_BASE: join(folder, 'data'),
    RABBITMQ_LOG_BASE: folder,
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '+sbwt none -kernel inet_dist_use_interface {127,0,0,1}',
  };
  // Erlang would start its port mapper as a daemon, which outlives the test.
  for (const command of ['epmd', program])
    started.push(spawn(command, [], { cwd: folder, env, stdio: 'ignore', detached: true }));
  const address = `http://127.0.0.1:${management}`;
  await waitUntil('RabbitMQ answers', async () => (await askRabbitmq(address, 'guest:guest').catch(() => 0)) === 200);
  return address;
}

/** Returns the status of a login with `USER:PASSWORD`. */
export async function askRabbitmq(address: string, login: string): Promise<number> {
  const headers = { Authorization: `Basic ${Buffer.from(login).toString('base64')}` };
  return (await fetch(`${address}/api/whoami`, { headers })).status;
}
