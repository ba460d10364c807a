import { Agent, type ClientRequestArgs } from 'node:http';
import { connect as connectPlain, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type SecureContext, TLSSocket } from 'node:tls';
import type { ServerAddress } from './address.ts';
import { isQuorateError, QuorateError, readSystemErrorCode } from '../../core/errors.ts';
import { type ForwardProxy, mentionIgnoredProxyVariableInError, mentionProxyInError } from './proxy.ts';
import type { PortForwarder } from '../kubernetes/port-forward.ts';
import {
  findPodNameInCertificate,
  getFingerprint,
  getLeafCertificate,
  openTlsConnection,
  findTlsVerificationError,
  type PeerTlsConfig,
} from './tls.ts';
import { createTlsError } from './tls-errors.ts';

/** Idle connections are closed after this time, so that a request rarely uses one that the server has just closed. */
const IDLE_TIMEOUT_MS = 15_000;
/** Enough for a process that serves many MPC nodes or jobs at once. A typical command uses one or two. */
const MAX_IDLE_CONNECTIONS = 64;

/**
 * A custom request option that aborts a connection attempt. Node's `signal` does not reach the agent, so the request
 * would not end before the connection is established.
 */
export interface ConnectAbortOptions {
  readonly abandon?: AbortSignal;
}

type ConnectionCallback = (error: Error | null, socket: Duplex) => void;

interface ConnectionSettings {
  /** The peer's name, for messages. */
  readonly name: string;
  readonly address: ServerAddress;
  /** Needed for https. */
  readonly identity: PeerTlsConfig | undefined;
  readonly portForwarder: PortForwarder | undefined;
  readonly proxy: ForwardProxy | undefined;
  /** Needed for an https proxy. */
  readonly proxyContext: SecureContext | undefined;
  readonly ignoredProxyVariable: string | undefined;
  /** Timeout in milliseconds for the TCP and TLS handshakes together. A proxy tunnel gets the same again. */
  readonly timeout: number;
  /** Called with the leaf certificate's SHA-256, verified name and expiry for each accepted TLS connection. */
  readonly onCertificate: (fingerprint: string, name: string, expiry: Date | undefined) => void;
}

/**
 * A keep-alive agent that connects only to one peer, ignoring the request's host and port. A connection is handed out
 * only after the TLS handshake and the CA and pin checks, so that no request data is sent before them. Uses only the
 * configured proxy, never HTTPS_PROXY or NODE_USE_ENV_PROXY.
 */
export class PeerHttpAgent extends Agent {
  readonly #settings: ConnectionSettings;

  constructor(settings: ConnectionSettings) {
    super({ keepAlive: true, maxFreeSockets: MAX_IDLE_CONNECTIONS, timeout: IDLE_TIMEOUT_MS });
    this.#settings = settings;
  }

  override createConnection(
    options: ClientRequestArgs & ConnectAbortOptions,
    callback?: ConnectionCallback,
  ): undefined {
    this.#open(options.abandon).then(
      (socket) => callback?.(null, socket),
      // Node's types require a socket even with an error, but Node does not use it.
      (error: unknown) => callback?.(error as Error, undefined as unknown as Duplex),
    );
    return undefined;
  }

  async #open(signal: AbortSignal | undefined): Promise<Socket> {
    const { address, identity, name, timeout, proxy, proxyContext, ignoredProxyVariable, portForwarder } =
      this.#settings;
    if (portForwarder !== undefined) {
      const socket = await this.#establish(await portForwarder.connect(), signal, undefined);
      return identity === undefined
        ? socket
        : this.#establish(openTlsConnection(address, identity, socket), signal, identity);
    }
    if (proxy !== undefined) {
      const { openProxyTunnel } = await import('./proxy-tunnel.ts');
      const tunnel = await openProxyTunnel(
        { peerName: name, address, proxy, proxyContext, timeoutMs: timeout },
        signal,
      );
      return identity === undefined
        ? tunnel
        : this.#establish(openTlsConnection(address, identity, tunnel), signal, identity);
    }
    try {
      return await this.#establish(openSocket(address, identity), signal, identity);
    } catch (error) {
      if (ignoredProxyVariable === undefined || !isQuorateError(error)) throw error;
      throw mentionIgnoredProxyVariableInError(error, ignoredProxyVariable);
    }
  }

  /** Waits until the socket is connected and, for TLS, the peer is verified. */
  #establish(socket: Socket, signal: AbortSignal | undefined, tlsConfig: PeerTlsConfig | undefined): Promise<Socket> {
    const { name, proxy, timeout, onCertificate, portForwarder } = this.#settings;
    const isPod = portForwarder !== undefined;
    return new Promise((resolve, reject) => {
      const settle = (error?: QuorateError): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', onAbort);
        socket.off('error', onError).off('close', onClose);
        // An error must not end the process before the request adds its listener, or after the connection is rejected.
        socket.on('error', () => undefined);
        if (error === undefined) {
          resolve(socket);
        } else {
          socket.destroy();
          reject(error);
        }
      };
      const onAbort = (): void => {
        settle(new QuorateError('cancelled', `connecting to ${name} was cancelled`));
      };
      const onError = (error: Error): void => {
        const code = readSystemErrorCode(error);
        settle(
          isPod && isTlsCode(code)
            ? createTlsError(name, code, undefined, isPod)
            : toConnectionError(name, error, proxy),
        );
      };
      const onClose = (): void => {
        settle(new QuorateError('server-unreachable', `${name} closed the connection`, UNREACHABLE_ERROR_OPTIONS));
      };
      const timer = setTimeout(() => {
        settle(new QuorateError('server-timeout', `connecting to ${name} timed out`, UNREACHABLE_ERROR_OPTIONS));
      }, timeout);
      signal?.addEventListener('abort', onAbort);
      socket.on('error', onError).on('close', onClose);
      socket.once(tlsConfig === undefined ? 'connect' : 'secureConnect', () => {
        socket.setNoDelay(true);
        if (tlsConfig === undefined) {
          settle();
          return;
        }
        if (!(socket instanceof TLSSocket)) {
          settle(new QuorateError('bug', 'the connection is not TLS'));
          return;
        }
        const leaf = getLeafCertificate(socket);
        const verificationError = findTlsVerificationError(name, socket, leaf, tlsConfig, isPod);
        if (verificationError === undefined && leaf !== undefined) {
          const podName = isPod ? findPodNameInCertificate(tlsConfig, socket.getPeerCertificate()) : undefined;
          onCertificate(getFingerprint(leaf), podName ?? tlsConfig.expected, leaf.validToDate);
        }
        settle(verificationError);
      });
      if (signal?.aborted === true) onAbort();
    });
  }
}

const UNREACHABLE_ERROR_OPTIONS = { hint: 'Check that the server is running and that the address is correct.' };

/** The message and hint for each system error code. */
const NETWORK_ERROR_MESSAGES: Readonly<Record<string, readonly [said: string, hint: string]>> = {
  ECONNREFUSED: [
    'refused the connection',
    'Check that the server is running and that the port is correct. Servers listen on 8200 by default; an https address without a port uses 443.',
  ],
  ENOTFOUND: [
    'has a host name that does not resolve',
    'Check the spelling of the host name, and the DNS and VPN settings of this machine.',
  ],
  EAI_AGAIN: [
    'has a host name that DNS temporarily cannot resolve',
    'Check that this machine is online, and try again.',
  ],
  EHOSTUNREACH: [
    'cannot be reached from this network',
    'Check whether a VPN is required, or a firewall blocks the connection.',
  ],
  ENETUNREACH: [
    'cannot be reached from this network',
    'Check that this machine is online, and whether a VPN is required.',
  ],
  ENOENT: [
    'has no socket at this path',
    'Check that the server is running and that its listener uses this socket path.',
  ],
  EACCES: ['denies this user access to its socket', "Check the socket's permissions and group."],
};

/** Converts a network or TLS error to a new QuorateError that keeps no reference to the original. */
export function toConnectionError(name: string, error: unknown, proxy?: ForwardProxy): QuorateError {
  if (error instanceof QuorateError) return error;
  if (proxy !== undefined) return mentionProxyInError(toConnectionError(name, error), proxy);
  const code = readSystemErrorCode(error);
  const messageAndHint = Object.hasOwn(NETWORK_ERROR_MESSAGES, code) ? NETWORK_ERROR_MESSAGES[code] : undefined;
  if (messageAndHint !== undefined)
    return new QuorateError('server-unreachable', `${name} ${messageAndHint[0]}`, { hint: messageAndHint[1] });
  if (code === 'ETIMEDOUT')
    return new QuorateError('server-timeout', `${name} did not respond in time`, UNREACHABLE_ERROR_OPTIONS);
  if (code.startsWith('HPE_')) {
    return new QuorateError('server-response', `${name} did not send a valid HTTP response (${code})`, {
      hint: 'Check that the address belongs to an OpenBao or HashiCorp Vault server, and whether it needs https.',
    });
  }
  return isTlsCode(code)
    ? createTlsError(name, code)
    : new QuorateError('server-unreachable', `the connection to ${name} failed (${code})`, UNREACHABLE_ERROR_OPTIONS);
}

// Node's TLS codes are OpenSSL's verification names (CERT_HAS_EXPIRED, DEPTH_ZERO_SELF_SIGNED_CERT...), ERR_TLS_*,
// ERR_SSL_*, and EPROTO if the server does not use TLS. System errors start with E, HTTP parser errors with HPE_.
function isTlsCode(code: string): boolean {
  return /CERT|^ERR_(TLS|SSL)|^EPROTO$|SIGNATURE|ISSUER|CRL|CHAIN|HOSTNAME_MISMATCH/.test(code);
}

function openSocket(address: ServerAddress, tlsConfig: PeerTlsConfig | undefined): Socket {
  if (address.kind === 'unix') return connectPlain({ path: address.socket });
  if (address.kind === 'http') return connectPlain({ host: address.host, port: address.port });
  if (tlsConfig === undefined) throw new QuorateError('bug', 'the TLS settings of an https connection are missing');
  return openTlsConnection(address, tlsConfig);
}
