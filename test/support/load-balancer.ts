import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { atEnd } from './at-end.ts';

const closers: (() => void)[] = [];

atEnd(() => {
  for (const close of closers.splice(0)) close();
});

/**
 * One address in front of all peers of a cluster, as operators are told to use for clients: each connection goes to the
 * peer that `choose` says. @returns the address.
 */
export async function startLoadBalancer(
  { peers }: ThrowawayCluster,
  choose: () => number | Promise<number>,
): Promise<string> {
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const follow = (socket: Socket, other?: Socket): void => {
      sockets.add(socket);
      socket.on('error', () => undefined);
      socket.on('close', () => {
        sockets.delete(socket);
        other?.destroy();
      });
    };
    follow(client);
    void (async () => {
      const { port, hostname } = new URL(peers[await choose()]?.address ?? '');
      const upstream = connect(Number(port), hostname);
      follow(upstream, client);
      client.on('close', () => upstream.destroy());
      client.pipe(upstream).pipe(client);
    })();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  closers.push(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
