import { createServer } from 'node:http';
import { isIPv6 } from 'node:net';
import { QuorateError } from '../../core/errors.ts';

interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/**
 * Parses an address such as `127.0.0.1:9105`, `[::1]:9105` or `localhost:9105`.
 * @throws QuorateError `usage`.
 */
export function parseMetricsAddress(text: string): Endpoint {
  const [, v6, host = v6, port = ''] = /^(?:\[([0-9a-fA-F:]+)\]|([\w.-]+)):(\d{1,5})$/.exec(text) ?? [];
  if (host === undefined || Number(port) > 65_535 || (v6 !== undefined && !isIPv6(v6))) {
    throw new QuorateError('usage', '--metrics must be a local address and port, such as 127.0.0.1:9105');
  }
  return { host, port: Number(port) };
}

export interface MetricsServer {
  readonly port: number;
  close(): void;
}

/**
 * Serves only `GET /metrics`.
 * @throws QuorateError `usage` if it cannot listen on the address.
 */
export async function serveMetrics({ host, port }: Endpoint, renderMetrics: () => string): Promise<MetricsServer> {
  const server = createServer((request, response) => {
    const isMetricsRequest = request.method === 'GET' && request.url?.replace(/\?.*$/, '') === '/metrics';
    response.writeHead(isMetricsRequest ? 200 : 404, { 'Content-Type': 'text/plain; version=0.0.4; charset=utf-8' });
    response.end(isMetricsRequest ? renderMetrics() : 'The metrics are at /metrics.\n');
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      reject(
        new QuorateError('usage', `--metrics cannot listen on ${host}:${port}: ${error.code ?? ''}`, {
          hint: 'Specify a local address and a free port.',
        }),
      );
    });
    server.listen(port, host, resolve);
  });
  const address = server.address();
  return {
    port: typeof address === 'object' && address !== null ? address.port : port,
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}
