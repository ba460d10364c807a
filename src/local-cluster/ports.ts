import { randomInt } from 'node:crypto';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { QuorateError } from '../core/errors.ts';

// Below Linux's ephemeral port range (32768 and up), so that no outgoing connection takes a port while its server
// restarts.
const [LOWEST, HIGHEST] = [20_000, 32_000];
const MAX_PORT_ATTEMPTS = 500;

const reservations: Socket[] = [];

/**
 * Reserves `count` free TCP ports on 127.0.0.1. All are even, because a listener without a `cluster_address` uses the
 * next port for it. Programs other than quorate can still take them.
 * @throws QuorateError `program-failed` if not enough free ports are found.
 */
export async function reserveFreePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  for (let attempts = 0; ports.length < count; attempts += 1) {
    if (attempts >= MAX_PORT_ATTEMPTS) throw new QuorateError('program-failed', 'found no free ports on 127.0.0.1');
    const port = randomInt(LOWEST, HIGHEST) & ~1;
    if ((await reservePort(port)) && (await isPortFree(port)) && (await isPortFree(port + 1))) ports.push(port);
  }
  return ports;
}

/**
 * Reserves a port against `reserveFreePorts` in any process, until this process exits. A server binds its cluster port
 * only once it is unsealed, and frees all its ports during a restart, so an unbound TCP port may still be in use. The
 * UDP port of the same number serves as the lock.
 * @returns false if the port is already reserved.
 */
async function reservePort(port: number): Promise<boolean> {
  const socket = createSocket('udp4').unref();
  try {
    await once(socket.bind(port, '127.0.0.1'), 'listening');
  } catch {
    socket.close();
    return false;
  }
  reservations.push(socket);
  return true;
}

/** Releases all reserved ports. For a process that starts many clusters; call it once their servers have stopped. */
export async function releasePorts(): Promise<void> {
  await Promise.all(reservations.splice(0).map((socket) => once(socket.close(), 'close')));
}

function isPortFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => {
      resolve(false);
    });
    server.listen(port, '127.0.0.1', () => {
      server.close(() => {
        resolve(true);
      });
    });
  });
}
