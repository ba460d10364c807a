import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import { getVaultEnvVariableName } from '../cluster/detect-vault-or-bao-cli.ts';

/** A forward proxy through which a peer is reached. */
export interface ForwardProxy {
  readonly protocol: 'http' | 'https' | 'socks5';
  readonly host: string;
  readonly port: number;
  /** The URL without credentials, for messages. */
  readonly url: string;
  /** The variable or setting that names the proxy. */
  readonly source: string;
  readonly credentials?: { readonly user: string; readonly password: Secret };
}

/** As in Go, and so in `vault` and `bao`, the proxy resolves host names under both SOCKS schemes. */
const SCHEMES = new Map<string, Pick<ForwardProxy, 'protocol' | 'port'>>([
  ['http:', { protocol: 'http', port: 80 }],
  ['https:', { protocol: 'https', port: 443 }],
  ['socks5:', { protocol: 'socks5', port: 1080 }],
  ['socks5h:', { protocol: 'socks5', port: 1080 }],
]);

/** Parses a proxy's URL. @throws QuorateError `usage`, without the URL: it may contain a password. */
export function parseProxyUrl(text: string, source: string): ForwardProxy {
  const url = URL.parse(text);
  const scheme = SCHEMES.get(url?.protocol ?? '');
  // A slash, ? or # in a password ends the URL's authority early, which would make the user name the host.
  if (url === null || scheme === undefined || url.hostname === '' || url.pathname.length > 1 || /[?#]/.test(text)) {
    throw invalidProxyError(source);
  }
  const port = url.port === '' ? scheme.port : Number(url.port);
  const proxy = {
    protocol: scheme.protocol,
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port,
    url: `${url.protocol}//${url.hostname}:${port}`,
    source,
  };
  if (url.username === '' && url.password === '') return proxy;
  try {
    const password = Secret.fromText(decodeURIComponent(url.password));
    return { ...proxy, credentials: { user: decodeURIComponent(url.username), password } };
  } catch {
    throw invalidProxyError(source);
  }
}

function invalidProxyError(source: string): QuorateError {
  return new QuorateError('usage', `${source} is not the URL of an HTTP or SOCKS5 proxy`, {
    hint: 'Use a URL such as http://proxy.example:3128 or socks5://127.0.0.1:1080. Percent-encode special characters in a user name or password.',
  });
}

/** The proxy's URL with its credentials, for a program that connects to the same peer. */
export function formatProxyUrlWithCredentials({ url, credentials }: ForwardProxy): string {
  if (credentials === undefined) return url;
  const [user, password] = [credentials.user, credentials.password.exposeText()].map((text) =>
    encodeURIComponent(text),
  );
  return url.replace('//', `//${user}:${password}@`);
}

/** Adds the proxy to the error of a tunnel that broke: quorate cannot tell which of the two closed it. */
export function mentionProxyInError(error: QuorateError, proxy: ForwardProxy): QuorateError {
  if (error.code !== 'server-unreachable') return error;
  return new QuorateError(error.code, `${error.message}, through the proxy ${proxy.url}`, {
    hint: 'Check that the proxy and the server are running.',
  });
}

/** Adds to the error of a direct connection that the environment names a proxy for other programs. */
export function mentionIgnoredProxyVariableInError(error: QuorateError, variable: string): QuorateError {
  if (error.code !== 'server-unreachable' && error.code !== 'server-timeout') return error;
  const advice = `To connect through that proxy, set ${getVaultEnvVariableName('PROXY_ADDR')} to its URL, with the scheme (http://).`;
  return new QuorateError(error.code, `${error.message} (${variable} is set, but quorate does not use it)`, {
    hint: `${error.hint ?? ''} ${advice}`.trim(),
  });
}
