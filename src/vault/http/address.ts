import { BlockList, isIP, isIPv4 } from 'node:net';
import { QuorateError } from '../../core/errors.ts';

/**
 * Where a peer listens. `text` is the address as it was given, less what was copied with it; `base` is what every request's
 * path starts with (empty, or `/prefix`).
 */
export interface ServerAddress {
  readonly text: string;
  readonly kind: 'https' | 'http' | 'unix';
  readonly host: string;
  readonly port: number;
  /** Only for `unix`. */
  readonly socket: string;
  /** The Host header. */
  readonly authority: string;
  /** Scheme and authority, to compare redirects with. */
  readonly origin: string;
  readonly base: string;
}

const MAX_SOCKET_PATH_BYTES = 107;

/** Where the API and the web interface begin, below which a browser or an example may have been when it was copied. */
const API_OR_UI_SUFFIX = /\/(?:v1\/?|v1\/(?:sys|auth)\/.*|ui(?:\/.*)?)$/;

/**
 * Reads an address. Without a scheme it is https, as for the servers' own command lines. That of a page of the web
 * interface, or of a path of the API, is taken for the server's.
 * @throws QuorateError `usage` for what is no address, or one that holds a user, a query or a fragment.
 */
export function parseServerAddress(text: string): ServerAddress {
  if (text.startsWith('unix://')) return unixAddress(text.slice('unix://'.length));
  const url = URL.parse(/^[a-z][a-z0-9+.-]*:\/\//i.test(text) ? text : `https://${text}`);
  if (url === null || (url.protocol !== 'https:' && url.protocol !== 'http:') || url.hostname === '') {
    throw invalidAddressError('must be https://host:port, http://host:port or unix:///path');
  }
  if (url.username !== '' || url.password !== '') throw invalidAddressError('must not contain a user name or password');
  const base = url.pathname.replace(API_OR_UI_SUFFIX, '').replace(/\/+$/, '');
  if (!/\/ui(?:\/|$)/.test(url.pathname) && (url.search !== '' || url.hash !== ''))
    throw invalidAddressError('must not contain a query or a fragment');
  const secure = url.protocol === 'https:';
  const isCopied = API_OR_UI_SUFFIX.test(url.pathname);
  return {
    text: isCopied ? `${url.origin}${base}` : text,
    kind: secure ? 'https' : 'http',
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: url.port === '' ? (secure ? 443 : 80) : Number(url.port),
    socket: '',
    authority: url.host,
    origin: url.origin,
    base,
  };
}

/** Whether two addresses lead to the same place, however they are written. False for what is no address. */
export function isSameAddress(one: string, other: string): boolean {
  try {
    const [a, b] = [parseServerAddress(one), parseServerAddress(other)];
    return a.origin === b.origin && a.base === b.base && a.socket === b.socket;
  } catch {
    return false;
  }
}

/** Whether `host` is an IP address, for which TLS sends no server name. */
export function isIpAddress(host: string): boolean {
  return isIP(host) !== 0;
}

/** Whether `host` is this machine's loopback interface, by name or by address. */
export function isLoopbackHost(host: string): boolean {
  if (isIP(host) === 0) return host === 'localhost' || host.endsWith('.localhost');
  const loopback = new BlockList();
  loopback.addSubnet('127.0.0.0', 8, 'ipv4');
  loopback.addAddress('::1', 'ipv6');
  return loopback.check(host, isIPv4(host) ? 'ipv4' : 'ipv6');
}

function unixAddress(path: string): ServerAddress {
  if (!path.startsWith('/') || path.includes('\0'))
    throw invalidAddressError('must have an absolute path after unix://');
  if (Buffer.byteLength(path) > MAX_SOCKET_PATH_BYTES)
    throw invalidAddressError('has a socket path longer than 107 bytes');
  return {
    text: `unix://${path}`,
    kind: 'unix',
    host: 'localhost',
    port: 0,
    socket: path,
    authority: 'localhost',
    origin: 'http://localhost',
    base: '',
  };
}

// The address itself is not repeated: one with a password in it must not reach a screen.
function invalidAddressError(what: string): QuorateError {
  return new QuorateError('usage', `the server's address ${what}`, {
    hint: 'Use an address such as https://vault-1.example:8200.',
  });
}
