import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { temporaryFolder } from './cluster.ts';
import { runnerFor, startServer } from './database-server.ts';
import { isListening, waitUntil } from './wait.ts';

export interface TestProxy {
  readonly port: number;
  /** Counts the tunnels that the proxy's log has to `host:port`. */
  countTunnels(target: string): Promise<number>;
}

interface Login {
  readonly user: string;
  readonly password: string;
}

/** Starts tinyproxy (HTTP CONNECT) or microsocks (SOCKS5) on loopback, until the end of the test file. */
export async function startForwardProxy(scheme: 'http' | 'socks5', login?: Login): Promise<TestProxy> {
  const folder = await temporaryFolder();
  const [port = 0] = await reserveFreePorts(1);
  let command = ['microsocks', '-i', '127.0.0.1', '-p', String(port)];
  if (scheme === 'http') {
    const access = login === undefined ? '' : `BasicAuth ${login.user} ${login.password}\n`;
    await writeFile(join(folder, 'proxy.conf'), `Listen 127.0.0.1\nPort ${port}\nLogLevel Connect\n${access}`);
    command = ['tinyproxy', '-d', '-c', 'proxy.conf'];
  } else if (login !== undefined) {
    command.push('-u', login.user, '-P', login.password);
  }
  const home = { folder, runner: runnerFor('root'), caFile: '', certificateFile: '', keyFile: '' };
  await startServer(home, 'sh', ['-c', 'exec "$@" >proxy.log 2>&1', 'sh', ...command]);
  await waitUntil(`${command[0]} listens`, () => isListening(port));
  const verb = scheme === 'http' ? 'CONNECT' : 'connected to';
  return {
    port,
    countTunnels: async (target) =>
      (await readFile(join(folder, 'proxy.log'), 'utf8')).split(`${verb} ${target}`).length - 1,
  };
}
