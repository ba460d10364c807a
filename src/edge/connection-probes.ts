import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { omitUndefined } from '../core/omit-undefined.ts';
import { QuorateError } from '../core/errors.ts';

/** The time to wait when a firewall silently drops packets. */
const PROBE_TIMEOUT_MS = 3000;

/** The result of a TCP probe: accepted (with the local source address), refused, or timed out. */
type TcpProbeResult =
  | { readonly taken: true; readonly from: string }
  | { readonly taken: false; readonly how: 'refused' | 'silent' };

/**
 * Opens a TCP connection and closes it without sending data.
 * @throws QuorateError `server-unreachable` if the name does not resolve.
 */
export function probeTcpPort(host: string, port: number): Promise<TcpProbeResult> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port });
    const finish = (result: TcpProbeResult): void => {
      socket.destroy();
      resolve(result);
    };
    socket.setTimeout(PROBE_TIMEOUT_MS, () => {
      finish({ taken: false, how: 'silent' });
    });
    socket.once('connect', () => {
      finish({ taken: true, from: (socket.localAddress ?? '').replace(/^::ffff:/, '') });
    });
    socket.once('error', ({ code }: NodeJS.ErrnoException) => {
      if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') {
        reject(new QuorateError('server-unreachable', `cannot resolve the host name ${host}`));
      } else {
        finish({ taken: false, how: code === 'ETIMEDOUT' ? 'silent' : 'refused' });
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

/** Requests only public data, so the server's identity need not be verified. */
const SEAL_STATUS_REQUEST = 'GET /v1/sys/seal-status HTTP/1.1\r\nHost: quorate-edge\r\nConnection: close\r\n\r\n';

/**
 * Tests whether a server completes a TLS handshake, or closes the connection as the edge does for blocked clients.
 * @param options.from the local source address.
 * @param options.asks whether the server must also respond to a request. In TLS 1.3, a missing client certificate is
 * rejected only then.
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
    const finish = (outcome: TlsProbeResult): void => {
      socket.destroy();
      resolve(outcome);
    };
    const onClose = (error?: NodeJS.ErrnoException): void => {
      // Node may report the connection and its reset together.
      finish(isConnected || error?.code === 'ECONNRESET' ? 'closes' : 'silent');
    };
    const watchForClose = (stream: Socket): void => {
      stream.on('error', onClose);
      stream.once('close', () => {
        onClose();
      });
    };
    watchForClose(socket);
    socket.setTimeout(PROBE_TIMEOUT_MS, () => {
      finish('silent');
    });
    socket.once('connect', () => {
      isConnected = true;
      const tlsSocket = connectTls({ socket, rejectUnauthorized: false, ...identity });
      watchForClose(tlsSocket);
      tlsSocket.once('secureConnect', () => {
        if (asks) tlsSocket.write(SEAL_STATUS_REQUEST);
        else finish('greets');
      });
      tlsSocket.once('data', () => {
        finish('greets');
      });
    });
  });
}
