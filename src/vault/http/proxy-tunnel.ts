import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type SecureContext } from 'node:tls';
import { SocksClient } from 'socks';
import { QuorateError, readSystemErrorCode } from '../../core/errors.ts';
import { type ServerAddress, isIpAddress } from './address.ts';
import { getVaultEnvVariableName } from '../cluster/detect-vault-or-bao-cli.ts';
import type { ForwardProxy } from './proxy.ts';

export interface ProxyTunnelOptions {
  readonly peerName: string;
  readonly address: ServerAddress;
  readonly proxy: ForwardProxy;
  /** The CAs that are trusted for an https proxy. */
  readonly proxyContext: SecureContext | undefined;
  readonly timeoutMs: number;
}

/**
 * Opens a TCP tunnel to a peer. The caller starts TLS inside it, so the proxy sees no request.
 * @throws QuorateError `server-unreachable`, `server-timeout`, `cancelled`. The libraries' errors contain the proxy's
 * password, and are never passed on.
 */
export async function openProxyTunnel(
  options: ProxyTunnelOptions,
  cancelSignal: AbortSignal | undefined,
): Promise<Socket> {
  const { peerName, proxy, timeoutMs } = options;
  const timeout = AbortSignal.timeout(timeoutMs);
  const signal = cancelSignal === undefined ? timeout : AbortSignal.any([timeout, cancelSignal]);
  const socket = connectToProxy(options);
  // Without a listener between the stages, an error would terminate the process.
  socket.on('error', () => undefined);
  const destroy = (): void => {
    socket.destroy();
  };
  signal.addEventListener('abort', destroy);
  try {
    await once(socket, proxy.protocol === 'https' ? 'secureConnect' : 'connect', { signal }).catch((error: unknown) => {
      throw proxyConnectionError(options, error);
    });
    await (proxy.protocol === 'socks5' ? requestSocksTunnel : requestHttpTunnel)(socket, options);
    return socket.setNoDelay(true);
  } catch (error) {
    destroy();
    if (cancelSignal?.aborted === true) throw new QuorateError('cancelled', `connecting to ${peerName} was cancelled`);
    if (!timeout.aborted) throw error;
    throw new QuorateError('server-timeout', `the proxy ${proxy.url} did not connect to ${peerName} in time`, {
      hint: `Check the scheme and port in ${proxy.source}, and that the proxy can reach the server.`,
    });
  } finally {
    signal.removeEventListener('abort', destroy);
  }
}

function connectToProxy({ proxy: { protocol, host, port }, proxyContext }: ProxyTunnelOptions): Socket {
  if (protocol !== 'https') return connect({ host, port });
  if (proxyContext === undefined) throw new QuorateError('bug', 'the CA certificates for an https proxy are missing');
  const serverName = isIpAddress(host) ? {} : { servername: host };
  return connectTls({ host, port, secureContext: proxyContext, rejectUnauthorized: true, ...serverName });
}

/** The peer's host and port as a CONNECT request names them. */
const formatTarget = ({ host, port }: ServerAddress): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

async function requestHttpTunnel(socket: Socket, options: ProxyTunnelOptions): Promise<void> {
  const target = formatTarget(options.address);
  const headers: Record<string, string> = { Host: target, Connection: 'keep-alive' };
  const { credentials } = options.proxy;
  if (credentials !== undefined) {
    const pair = `${credentials.user}:${credentials.password.exposeText()}`;
    headers['Proxy-Authorization'] = `Basic ${Buffer.from(pair).toString('base64')}`;
  }
  const outgoing = request({ method: 'CONNECT', path: target, headers, createConnection: () => socket }).end();
  const [{ statusCode = 0 }] = (await once(outgoing, 'connect').catch(() => {
    throw protocolError(options);
  })) as [IncomingMessage];
  // Some proxies answer a wrong password with 401 in place of 407 (tinyproxy 1.11).
  if (statusCode === 407 || statusCode === 401) throw credentialsError(options);
  if (statusCode < 200 || statusCode > 299) throw targetError(options, `status ${statusCode}`);
}

async function requestSocksTunnel(socket: Socket, options: ProxyTunnelOptions): Promise<void> {
  const { host, port, credentials } = options.proxy;
  const socksCredentials = credentials && { userId: credentials.user, password: credentials.password.exposeText() };
  try {
    await SocksClient.createConnection({
      command: 'connect',
      existing_socket: socket,
      proxy: { type: 5, host, port, ...socksCredentials },
      destination: { host: options.address.host, port: options.address.port },
    });
  } catch (error) {
    // The library's errors have no codes (socks 2.8).
    const { message } = error as Error;
    if (/authentication/i.test(message)) throw credentialsError(options);
    const [, reply] = /rejected connection - (\w+)/.exec(message) ?? [];
    if (reply !== undefined) throw targetError(options, reply);
    // OpenSSH (ssh -D) sends no reply if it cannot connect.
    throw /closed/i.test(message) ? targetError(options, 'it closed the connection') : protocolError(options);
  }
}

function proxyError({ proxy, peerName }: ProxyTunnelOptions, problem: string, hint: string): QuorateError {
  return new QuorateError('server-unreachable', `cannot reach ${peerName}: the proxy ${proxy.url} ${problem}`, {
    hint,
  });
}

function proxyConnectionError(options: ProxyTunnelOptions, error: unknown): QuorateError {
  const code = readSystemErrorCode(error);
  if (/CERT|SIGNATURE|ISSUER/.test(code)) {
    const hint = "Use the host name in the proxy's certificate, and name its CA in NODE_EXTRA_CA_CERTS.";
    return proxyError(options, `has a certificate that is not trusted (${code})`, hint);
  }
  const hint = `Start the proxy, or correct its URL in ${options.proxy.source}.`;
  return proxyError(options, `is unreachable (${code})`, hint);
}

function protocolError(options: ProxyTunnelOptions): QuorateError {
  const { protocol, source } = options.proxy;
  const problem = `does not respond as ${protocol === 'socks5' ? 'a SOCKS5' : 'an HTTP'} proxy`;
  return proxyError(options, problem, `Correct the scheme or the port in ${source}.`);
}

function credentialsError(options: ProxyTunnelOptions): QuorateError {
  const { credentials, url, source } = options.proxy;
  if (credentials !== undefined) {
    return proxyError(options, 'rejected the user name or password', `Correct them in ${source}.`);
  }
  const hint = `Set ${getVaultEnvVariableName('PROXY_ADDR')} to ${url.replace('//', '//USER:PASSWORD@')}.`;
  return proxyError(options, 'requires a user name and password', hint);
}

function targetError(options: ProxyTunnelOptions, reason: string): QuorateError {
  const { address, proxy } = options;
  const hint = `Check that the server is running, and that the proxy resolves its name and allows port ${address.port}. The proxy is set in ${proxy.source}.`;
  return proxyError(options, `did not connect to ${formatTarget(address)} (${reason})`, hint);
}
