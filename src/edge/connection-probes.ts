import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { omitUndefined } from '../core/omit-undefined.ts';
import { QuorateError } from '../core/errors.ts';

/** How long a firewall that says nothing is waited for, in milliseconds. */
const PROBE_TIMEOUT_MS = 3000;

/** What came of a connection: it was taken (and from which address of this machine), refused, or nobody answered. */
type TcpProbeResult =
  | { readonly taken: true; readonly from: string }
  | { readonly taken: false; readonly how: 'refused' | 'silent' };

/** Makes a TCP connection, sends nothing, and ends it. @throws QuorateError `server-unreachable` where the name is not known. */
export function probeTcpPort(host: string, port: number): Promise<TcpProbeResult> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port });
    const end = (reached: TcpProbeResult): void => {
      socket.destroy();
      resolve(reached);
    };
    socket.setTimeout(PROBE_TIMEOUT_MS, () => {
      end({ taken: false, how: 'silent' });
    });
    socket.once('connect', () => {
      end({ taken: true, from: (socket.localAddress ?? '').replace(/^::ffff:/, '') });
    });
    socket.once('error', ({ code }: NodeJS.ErrnoException) => {
      if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') {
        reject(new QuorateError('server-unreachable', `cannot resolve the host name ${host}`));
      } else {
        end({ taken: false, how: code === 'ETIMEDOUT' ? 'silent' : 'refused' });
      }
    });
  });
}

/** A client certificate and its key, in PEM. */
export interface PemKeyPair {
  readonly cert: string;
  readonly key: string;
}

type TlsProbeResult = 'greets' | 'closes' | 'silent';

/** Asks for nothing that is not public, so it need not be known who answers. */
const REQUEST = 'GET /v1/sys/seal-status HTTP/1.1\r\nHost: quorate-edge\r\nConnection: close\r\n\r\n';

/**
 * Whether a server speaks TLS with a client, or closes the connection before, as the edge does with whom it refuses.
 * @param options.from which address of this machine the client comes from.
 * @param options.asks whether it has to answer a request, too: a missing certificate is refused only then (TLS 1.3).
 */
export function probeTlsHandshake(
  host: string,
  port: number,
  {
    from,
    asks = false,
    identity,
  }: { readonly from?: string; readonly asks?: boolean; readonly identity?: PemKeyPair } = {},
): Promise<TlsProbeResult> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, ...omitUndefined({ localAddress: from }) });
    let isConnected = false;
    const end = (outcome: TlsProbeResult): void => {
      socket.destroy();
      resolve(outcome);
    };
    const closed = (error?: NodeJS.ErrnoException): void => {
      // Node may learn of the connection and of its end at once.
      end(isConnected || error?.code === 'ECONNRESET' ? 'closes' : 'silent');
    };
    const watch = (one: Socket): void => {
      one.on('error', closed);
      one.once('close', () => {
        closed();
      });
    };
    watch(socket);
    socket.setTimeout(PROBE_TIMEOUT_MS, () => {
      end('silent');
    });
    socket.once('connect', () => {
      isConnected = true;
      const secured = connectTls({ socket, rejectUnauthorized: false, ...identity });
      watch(secured);
      secured.once('secureConnect', () => {
        if (asks) secured.write(REQUEST);
        else end('greets');
      });
      secured.once('data', () => {
        end('greets');
      });
    });
  });
}
