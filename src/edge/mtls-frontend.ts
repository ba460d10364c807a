import { HAPROXY_ERROR_TEXTS } from '../vault/responses/haproxy-edge-errors.ts';
import { addNamespaceRelativePaths, buildAllowlist, trimTrailingWildcard } from './allowlist.ts';
import { type EdgeProxyTopology, formatHostPort, HAPROXY_INIT_STATE_DOWN_LINES } from './proxy-topology.ts';
import { RATE_LIMIT_EXEMPT_PATHS, REQUESTS_PER_MINUTE_PER_NODE } from './quotas.ts';

/*
 * The layer-7 frontend for programs: HAProxy terminates TLS, requires a client certificate, and opens a new TLS
 * connection to the active node. The proxy sees all requests, so no ceremony uses this frontend.
 */

/** A path that a server could resolve differently from the rules here: `//`, `..`, and their encoded forms. */
const AMBIGUOUS_PATH_PATTERN = String.raw`(//|/\.\.?(/|$)|%2[ef]|%5c|\\)`;

/** The key of a client address in stick tables. An IPv6 client usually has a whole /64. */
export const STICK_TABLE_CLIENT_KEY = 'src,ipmask(32,64)';

/** Returns the lines of `haproxy.cfg` for the frontend. `guards` are its connection rules. */
export function renderMtlsFrontend(
  edge: EdgeProxyTopology,
  guards: readonly string[],
  source: string,
): readonly string[] {
  const { listen, clients, frontends } = edge;
  if (clients === undefined) return [];
  const { anyMethod, getOnly } = buildAllowlist(edge);
  const unlisted = getOnly.length === 0 ? '!allowed' : '!allowed !readable || !allowed !{ method GET }';
  const { tables, rules } = renderRequestLimits(edge);
  return [
    ...tables,
    '# Frontend for applications. It terminates TLS and requires a client certificate (mTLS).',
    'frontend clients',
    '  mode http',
    '  option httplog',
    '  timeout http-request 10s',
    `  bind ${formatHostPort(listen, clients.port)} ssl crt ${clients.certificate} ca-file ${clients.authority} verify required ssl-min-ver TLSv1.2 alpn http/1.1`,
    ...guards,
    `  ${renderErrorResponseRule(400, HAPROXY_ERROR_TEXTS.ambiguousPath)} if { path -m reg -i '${AMBIGUOUS_PATH_PATTERN}' }`,
    ...anyMethod.map((path) => `  acl allowed ${matchPath(path)}`),
    ...getOnly.map((path) => `  acl readable ${matchPath(path)}`),
    `  ${renderErrorResponseRule(403, HAPROXY_ERROR_TEXTS.unlistedPath)} if ${unlisted}`,
    // HAProxy's default 503 is an HTML page, which a booting node would treat as a permanent error.
    `  ${renderErrorResponseRule(503, HAPROXY_ERROR_TEXTS.noActiveNode)} if { nbsrv(clients-leader) eq 0 }`,
    ...rules,
    '  # Overwrite these headers, so that a client cannot forge them. Client-Cert is defined in RFC 9440.',
    '  http-request set-header X-Forwarded-For %[src]',
    '  http-request set-header Client-Cert :%[ssl_c_der,base64]:',
    '  default_backend clients-leader',
    '',
    'backend clients-leader',
    '  mode http',
    '  option httpchk',
    '  http-check send meth GET uri /v1/sys/health ver HTTP/1.1 hdr Host quorate-edge hdr X-Forwarded-For 127.0.0.1',
    '  http-check expect status 200',
    '  option redispatch',
    `  default-server check inter 1s fastinter 200ms fall 2 rise 1 ssl verify required ca-file ${clients['servers-authority']} crt ${clients['proxy-certificate']}`,
    ...HAPROXY_INIT_STATE_DOWN_LINES,
    // Otherwise HAProxy would verify the servers' certificates against the name that the client used for the edge.
    '  .if version_atleast(3.3)',
    '  default-server no-sni-auto no-check-sni-auto',
    '  .endif',
    ...frontends.map(({ peer, host, clientsPort, serverName }) => {
      const name =
        serverName === undefined ? '' : ` verifyhost ${serverName} sni str(${serverName}) check-sni ${serverName}`;
      return `  server ${peer} ${formatHostPort(host, clientsPort)}${name}${source}`;
    }),
    '',
  ];
}

/**
 * Renders request limits per certificate, and per address scaled by the nodes behind it. The servers cannot do the
 * latter, because a quota has one rate for all addresses. As on the servers, a request counts towards only one of its
 * address's limits.
 */
function renderRequestLimits(edge: EdgeProxyTopology): {
  readonly tables: readonly string[];
  readonly rules: readonly string[];
} {
  const classes = edge.classes.filter(({ paths }) => paths.length > 0);
  const unclassifiedCondition = [...classes.map(({ name }) => `!${name}`), '!exempt'].join(' ');
  const byAddress = [
    ...classes.map(({ name, perNode }) => ({ table: `${name}-by-address`, perNode, condition: name })),
    { table: 'requests-by-address', perNode: REQUESTS_PER_MINUTE_PER_NODE, condition: unclassifiedCondition },
  ];
  const table = (name: string, type: string): readonly string[] => [
    `backend ${name}`,
    `  stick-table type ${type} size 200k expire 10m store http_req_rate(60s)`,
    '',
  ];
  const renderRateLimitRule = (text: string): string => `${renderErrorResponseRule(429, text)} hdr Retry-After 5`;
  return {
    tables: [
      '# Stick tables for rate limits: HTTP requests per minute, by client certificate and by client IP address.',
      ...classes.flatMap(({ name }) => table(name, 'binary len 20')),
      ...byAddress.flatMap((limit) => table(limit.table, 'ipv6')),
    ],
    rules: [
      ...classes.flatMap(({ name, perNode, paths }) => [
        ...addNamespaceRelativePaths(edge, paths).flatMap((path) =>
          // An auth method's other paths, such as those of access key, are not logins.
          name === 'logins'
            ? [`  acl ${name} path_beg /v1/${trimTrailingWildcard(path)}/login`]
            : [
                `  acl ${name} path_beg /v1/${trimTrailingWildcard(path)}/`,
                ...(path.endsWith('*') ? [] : [`  acl ${name} path /v1/${path}`]),
              ],
        ),
        `  http-request track-sc1 ssl_c_sha1 table ${name} if ${name}`,
        `  ${renderRateLimitRule(HAPROXY_ERROR_TEXTS.certificateLimit)} if ${name} { sc1_http_req_rate gt ${perNode} }`,
      ]),
      `  acl exempt path ${RATE_LIMIT_EXEMPT_PATHS.map((path) => `/v1/${path}`).join(' ')}`,
      `  http-request set-var(txn.nodes) int(${edge.otherNodes})`,
      ...edge.networks.map(
        ({ network, nodes }) => `  http-request set-var(txn.nodes) int(${nodes}) if { src ${network} }`,
      ),
      // Only admitted requests are tracked, so that one node's retries do not lock out the others at its address.
      ...byAddress.flatMap(({ table: name, perNode, condition }) => [
        `  ${renderRateLimitRule(HAPROXY_ERROR_TEXTS.addressLimit)} if ${condition} { ${STICK_TABLE_CLIENT_KEY},table_http_req_rate(${name}),div(txn.nodes) ge ${perNode} }`,
        `  http-request track-sc2 ${STICK_TABLE_CLIENT_KEY} table ${name} if ${condition}`,
      ]),
    ],
  };
}

/** Returns a rule that responds in Vault's error format, so that Vault clients show the text. */
const renderErrorResponseRule = (status: number, text: string): string =>
  `http-request return status ${status} content-type application/json string '{"errors":["${text}"]}'`;

const matchPath = (path: string): string =>
  path.endsWith('*') ? `path_beg /v1/${path.slice(0, -1)}` : `path /v1/${path}`;
