import type { ServerProduct } from '../../src/vault/cluster/server-product.ts';

/*
 * For each line that `quorate deploy haproxy` generates: ways to break it with the expected report of `edge check`, or
 * the reason why it has none. mutations.test.ts fails for a line without a rule; mutations.real.test.ts runs them.
 */

/** The code of a fault, of an untested aspect, or of the error with which the check cannot even log in. */
export type Outcome = { readonly fault: string } | { readonly untested: string } | { readonly error: string };

/** The cluster under test. */
export interface Scene {
  readonly flavour: ServerProduct;
  readonly active: string;
  /** The address of another peer's listener than the one in a line. */
  readonly otherListener: (line: Line) => string;
  /** A CA that issued neither client nor proxy certificates, and a certificate of it with its key. */
  readonly otherCa: string;
  readonly otherCertificate: string;
}

export interface Line {
  /** The first line of its HAProxy section; for a listener `listener tcp` or `listener clients`. */
  readonly section: string;
  readonly text: string;
  readonly index: number;
}

/** The broken line, which is empty if the line is deleted. */
export type Mutation = readonly [broken: string, outcome: Outcome];

export type Rule = { readonly section: string; readonly pattern: string } & (
  | { readonly exempt: string }
  | {
      readonly mutate: (line: Line, scene: Scene) => readonly Mutation[];
      /** The outcome does not depend on the server, so one server is enough. */
      readonly isServerIndependent?: boolean;
    }
);

type Change = readonly [from: string | RegExp, to: string, outcome: Outcome];

const fault = (code: string): Outcome => ({ fault: code });
const untested = (code: string): Outcome => ({ untested: code });
const UNREACHABLE: Outcome = { error: 'server-unreachable' };
const SETTINGS = untested('proxy-settings');
const CONNECTIONS = untested('connection-limit');
const REQUESTS = untested('request-limit');
const FAILOVER = untested('failover');
const LISTENER_ACCESS = untested('listener-access');
const CLIENTS = fault('clients-frontend');
const ADDRESS = fault('client-address');

const remove = (outcome: Outcome): Change => [/.+/, '', outcome];

/** In `section` and `pattern`, `…` stands for one word or a part of it. */
const vary = (section: string, pattern: string, list: (line: Line, scene: Scene) => readonly Change[]): Rule => ({
  section,
  pattern,
  mutate: (line, scene) => list(line, scene).map(([from, to, outcome]) => [line.text.replace(from, to), outcome]),
});
const rule = (section: string, pattern: string, ...changes: readonly Change[]): Rule => ({
  ...vary(section, pattern, () => changes),
  isServerIndependent: changes.every(([, , outcome]) => 'untested' in outcome),
});
const exempt = (section: string, pattern: string, reason: string): Rule => ({ section, pattern, exempt: reason });

const isActive = ({ text }: Line, { active }: Scene): boolean => text.includes(`${active} `);

const connectionRules = (section: string): readonly Rule[] => [
  rule(
    section,
    'acl own src …',
    [/src .*/, 'src 0.0.0.0/0', fault('listed-address')],
    [/src .*/, 'src 192.0.2.1', untested('blocklist-content')],
  ),
  rule(section, 'tcp-request connection reject if !own { src,map_ip(…) -m found }', remove(fault('listed-address'))),
  rule(section, 'tcp-request connection set-var(sess.most) int(…)', [/int\(\d+/, 'int(999999', CONNECTIONS]),
  rule(section, 'tcp-request connection set-var(sess.most) int(…) if { src … }', [
    /int\(\d+/,
    'int(999999',
    CONNECTIONS,
  ]),
  rule(section, 'tcp-request connection reject if { …conn_rate… ge 0 } || { …conn_cur… ge 0 }', remove(CONNECTIONS)),
  rule(section, 'tcp-request connection track-sc0 … table addresses', remove(CONNECTIONS)),
];

const healthCheckRules = (section: string, headers: string, broken: Outcome): readonly Rule[] => [
  rule(section, 'option httpchk', remove(broken)),
  rule(section, `http-check send meth GET uri /v1/sys/health ver HTTP/1.1 ${headers}`, [
    'health',
    'seal-status',
    broken,
  ]),
  rule(section, 'http-check expect status 200', ['200', '204', broken], ['200', '200,429', broken]),
  rule(section, 'option redispatch', remove(FAILOVER)),
  exempt(section, '.if version_atleast(…)', 'HAProxy does not start with an unbalanced condition'),
  exempt(section, '.endif', 'HAProxy does not start with an unbalanced condition'),
  exempt(section, 'default-server init-state down', 'HAProxy 2.6, which the tests use, skips this line'),
];

const refusal = (status: number, text: string): string =>
  `http-request return status ${status} content-type application/json string '{"errors":["${text}"]}'`;
const ADDRESS_LIMIT = `${refusal(429, 'too many requests from this address')} hdr Retry-After 5 if`;
const OTHER_REQUESTS = '!logins !credentials !exempt';

const NEEDS_ROOT = 'the tests run HAProxy without it; the check lists it under proxy-settings';
const NEEDS_NAMES = 'only for servers with host names; an unresolved name acts like a deleted server line';
const REFERENCED = 'HAProxy does not start without a section that other lines belong or refer to';

export const HAPROXY_RULES: readonly Rule[] = [
  ...['global', 'defaults', 'resolvers system', 'frontend doors', 'frontend clients', 'backend clients-leader']
    .concat(['addresses', 'logins', 'credentials', '…-by-address'].map((name) => `backend ${name}`))
    .map((section) => exempt(section, section, REFERENCED)),
  ...['log /dev/log local0', 'chroot /var/lib/haproxy', 'user haproxy', 'group haproxy'].map((pattern) =>
    exempt('global', pattern, NEEDS_ROOT),
  ),
  rule('global', 'stats socket … mode 660 level admin', ['660', '666', SETTINGS]),
  rule('defaults', 'mode tcp', ['tcp', 'http', { error: 'server-identity' }]),
  ...['log global', 'option tcplog', 'option dontlognull', 'option clitcpka', 'option srvtcpka']
    .concat(['timeout connect 3s', 'timeout client 5m', 'timeout server 5m'])
    .map((pattern) => rule('defaults', pattern, remove(SETTINGS))),
  exempt('resolvers system', 'parse-resolv-conf', NEEDS_NAMES),
  rule('backend addresses', 'stick-table type ipv6 size 200k expire 10m store …', [
    /store .*/,
    'store gpc0',
    CONNECTIONS,
  ]),

  vary('frontend doors', 'bind … name leader', (_, { active }) => [
    remove(fault('leader-frontend')),
    ['leader', `peer-${active === 'peer-1' ? 'peer-2' : 'peer-1'}`, fault('leader-frontend')],
    ['leader', `peer-${active}`, FAILOVER],
  ]),
  vary('frontend doors', 'bind … name peer-…', ({ text }, { active }) => [
    remove(fault('door')),
    [/name .*/, 'name leader', text.endsWith(active) ? FAILOVER : fault('door')],
  ]),
  ...connectionRules('frontend doors'),
  rule('frontend doors', 'use_backend %[so_name]', remove(UNREACHABLE), ['%[so_name]', 'leader', fault('doors')]),

  rule('backend leader', 'backend leader', ['leader', 'other', fault('leader-frontend')]),
  ...healthCheckRules('backend leader', 'hdr Host quorate-edge', fault('leader-frontend')),
  rule(
    'backend leader',
    'default-server check check-ssl verify none check-send-proxy inter 1s fastinter 200ms fall 2 rise 1',
    remove(fault('leader-frontend')),
    [' check-ssl', '', fault('leader-frontend')],
    ['inter 1s', 'inter 1h', FAILOVER],
  ),
  vary('backend leader', 'server … … source … send-proxy-v2', (line, scene) =>
    isActive(line, scene)
      ? [
          remove(fault('leader-frontend')),
          [' send-proxy-v2', '', ADDRESS],
          [/source \S+/, 'source 127.0.0.10', ADDRESS],
        ]
      : [remove(FAILOVER)],
  ),
  rule('backend peer-…', 'backend peer-…', [/$/, '-other', fault('door')]),
  vary('backend peer-…', 'server … … source … send-proxy-v2', (line, scene) => [
    [/\S+:\d+/, scene.otherListener(line), fault('door')],
    [/ \S+:\d+(.*)/, `$&\n  server second ${scene.otherListener(line)}$1`, fault('door')],
    [' send-proxy-v2', '', ADDRESS],
  ]),
  exempt('backend …', 'server … … resolvers system init-addr last,libc,none source … send-proxy-v2', NEEDS_NAMES),

  ...['binary len 20', 'ipv6'].map((type) =>
    rule('backend …', `stick-table type ${type} size 200k expire 10m store http_req_rate(60s)`, [
      '60s',
      '1s',
      REQUESTS,
    ]),
  ),
  exempt('frontend clients', 'mode http', 'without it HAProxy switches to HTTP for the backend, with the same rules'),
  rule('frontend clients', 'option httplog', remove(SETTINGS)),
  rule('frontend clients', 'timeout http-request 10s', remove(SETTINGS)),
  vary(
    'frontend clients',
    'bind … ssl crt … ca-file … verify required ssl-min-ver TLSv1.2 alpn http/1.1',
    (_, { otherCa, otherCertificate }) => [
      remove(fault('client-certificate')),
      ['required', 'optional', fault('client-certificate')],
      ['required', 'required ca-ignore-err all crt-ignore-err all', fault('client-certificate')],
      [/ca-file \S+/, `ca-file ${otherCa}`, CLIENTS],
      [/crt \S+/, `crt ${otherCertificate}`, CLIENTS],
      ['TLSv1.2', 'TLSv1.0', SETTINGS],
    ],
  ),
  ...connectionRules('frontend clients'),
  rule(
    'frontend clients',
    `${refusal(400, 'this path is not written plainly')} if { path -m reg -i … }`,
    remove(fault('refused-paths')),
    ['%2[ef]|', '', fault('refused-paths')],
  ),
  ...['allowed', 'readable'].map((name) => ({
    ...vary('frontend clients', `acl ${name} path… …`, ({ text }) => [
      remove(text.endsWith('/sys/leader') ? CLIENTS : fault('allowed-paths')),
      ...(text.endsWith('/kv/data/app/') ? [['app/', '', fault('refused-paths')] as const] : []),
    ]),
    isServerIndependent: true,
  })),
  rule(
    'frontend clients',
    `${refusal(403, 'the edge does not let this path through')} if !allowed !readable || !allowed !{ method GET }`,
    remove(fault('refused-paths')),
    [/ \|\|.*/, '', fault('refused-paths')],
  ),
  rule(
    'frontend clients',
    `${refusal(503, 'the edge finds no active node')} if { nbsrv(clients-leader) eq 0 }`,
    remove(FAILOVER),
  ),
  ...['logins', 'credentials'].flatMap((name) => [
    rule('frontend clients', `acl ${name} path… …`, ['/v1/', '/v0/', REQUESTS]),
    rule('frontend clients', `http-request track-sc1 ssl_c_sha1 table ${name} if ${name}`, remove(REQUESTS)),
    rule(
      'frontend clients',
      `${refusal(429, 'too many requests with this certificate')} hdr Retry-After 5 if ${name} { sc1_http_req_rate gt … }`,
      remove(REQUESTS),
    ),
  ]),
  rule('frontend clients', 'acl exempt path … … … … … … …', [/path .*/, 'path_beg /', REQUESTS]),
  rule('frontend clients', 'http-request set-var(txn.nodes) int(…)', [/int\(\d+/, 'int(999999', REQUESTS]),
  rule('frontend clients', 'http-request set-var(txn.nodes) int(…) if { src … }', [/int\(\d+/, 'int(999999', REQUESTS]),
  ...['logins', 'credentials', OTHER_REQUESTS].flatMap((condition) => [
    rule('frontend clients', `${ADDRESS_LIMIT} ${condition} { … ge … }`, remove(REQUESTS)),
    rule('frontend clients', `http-request track-sc2 … table …-by-address if ${condition}`, remove(REQUESTS)),
  ]),
  rule(
    'frontend clients',
    'http-request set-header X-Forwarded-For %[src]',
    remove(CLIENTS),
    ['%[src]', '127.0.0.9', ADDRESS],
    [/$/, ' unless { req.hdr(X-Forwarded-For) -m found }', ADDRESS],
  ),
  rule(
    'frontend clients',
    'http-request set-header Client-Cert :%[ssl_c_der,base64]:',
    remove(fault('certificate-header')),
    ['set-header', 'add-header', fault('certificate-header')],
  ),
  rule('frontend clients', 'default_backend clients-leader', remove(CLIENTS)),

  exempt('backend clients-leader', 'mode http', 'HAProxy does not start with an HTTP frontend and a TCP backend'),
  ...healthCheckRules('backend clients-leader', 'hdr Host quorate-edge hdr X-Forwarded-For 127.0.0.1', CLIENTS),
  vary(
    'backend clients-leader',
    'default-server check inter 1s fastinter 200ms fall 2 rise 1 ssl verify required ca-file … crt …',
    () => [
      ['check ', '', CLIENTS],
      [/ crt \S+/, '', CLIENTS],
      ['required', 'none', untested('backend-tls')],
    ],
  ),
  exempt('backend clients-leader', 'default-server no-sni-auto no-check-sni-auto', 'HAProxy 2.6 skips this line'),
  vary('backend clients-leader', 'server … … verifyhost … sni … check-sni … source …', (line, scene) =>
    isActive(line, scene)
      ? [
          remove(CLIENTS),
          [/source \S+/, 'source 127.0.0.10', CLIENTS],
          [/ verifyhost \S+/, '', untested('backend-tls')],
        ]
      : [remove(FAILOVER)],
  ),
];

const decoderRule = (setting: string, readBy: ServerProduct): Rule =>
  vary('listener clients', `${setting} = …`, (_, { flavour }) => (flavour === readBy ? [remove(CLIENTS)] : []));

export const LISTENER_RULES: readonly Rule[] = [
  exempt('listener …', 'listener "tcp" {', 'the server does not start without it'),
  exempt('listener …', '}', 'the server does not start without it'),
  exempt('listener …', 'tls_key_file = …', 'the server does not start without it'),
  exempt('listener …', 'cluster_address = …', 'clients do not connect to this address'),
  rule('listener tcp', 'address = …', ['127.0.0.1', '127.0.0.2', fault('door')]),
  rule('listener tcp', 'tls_cert_file = …', [/.+/, 'tls_disable = true', fault('door')]),
  rule('listener tcp', 'proxy_protocol_behavior = "allow_authorized"', remove(fault('door')), [
    'allow_authorized',
    'use_always',
    LISTENER_ACCESS,
  ]),
  rule(
    'listener tcp',
    'proxy_protocol_authorized_addrs = …',
    [/".*"/, '"192.0.2.1"', ADDRESS],
    [/".*"/, '"0.0.0.0/0"', LISTENER_ACCESS],
  ),
  rule(
    'listener tcp',
    'custom_response_headers { "default" = { "X-Quorate-Peer" = … } }',
    remove(untested('peer-identity')),
    [/\[.*\]/, '["other"]', fault('door')],
  ),
  rule('listener clients', 'address = …', ['127.0.0.1', '127.0.0.2', CLIENTS]),
  rule('listener clients', 'tls_cert_file = …', [/.+/, 'tls_disable = true', CLIENTS]),
  rule('listener clients', 'tls_client_ca_file = …', remove(CLIENTS)),
  rule('listener clients', 'tls_require_and_verify_client_cert = true', ['true', 'false', LISTENER_ACCESS]),
  rule(
    'listener clients',
    'x_forwarded_for_authorized_addrs = …',
    [/".*"/, '"192.0.2.1"', CLIENTS],
    [/".*"/, '"0.0.0.0/0"', LISTENER_ACCESS],
  ),
  rule('listener clients', 'x_forwarded_for_reject_not_present = true', ['true', 'false', LISTENER_ACCESS]),
  rule('listener clients', 'x_forwarded_for_reject_not_authorized = true', ['true', 'false', LISTENER_ACCESS]),
  rule('listener clients', 'x_forwarded_for_client_cert_header = "Client-Cert"', remove(untested('certificate-login'))),
  decoderRule('x_forwarded_for_client_cert_decoders', 'openbao'),
  decoderRule('x_forwarded_for_client_cert_header_decoders', 'vault'),
];

/** For each field of the generated quotas, a value that weakens the quota. */
export const QUOTA_MUTATIONS: Readonly<Record<string, readonly [value: unknown, outcome: Outcome]>> = {
  rate_limit_exempt_paths: [['sys/unseal'], fault('health-checks')],
  path: ['cubbyhole/', fault('rate-limit')],
  rate: [999_999, fault('rate-limit')],
  interval: ['1s', fault('rate-limit')],
};

/** Returns the lines of a `haproxy.cfg` or of a peer's listeners, without comments and blank lines. */
export function parseLines(config: string): readonly Line[] {
  const listeners = ['listener tcp', 'listener clients'];
  let section = '';
  return config.split('\n').flatMap((raw, index) => {
    const text = raw.trim().replaceAll(/ +/g, ' ');
    if (text === '' || text.startsWith('#')) return [];
    if (text.startsWith('listener ')) section = listeners.shift() ?? text;
    else if (/^\w/.test(raw)) section = text;
    return [{ section, text, index }];
  });
}

function fits(pattern: string, text: string): boolean {
  const parts = pattern.split('…').map((part) => part.replaceAll(/[^\w ]/g, String.raw`\$&`));
  return new RegExp(`^${parts.join(String.raw`\S*`)}$`).test(text);
}

export const appliesTo = ({ section, pattern }: Rule, line: Line): boolean =>
  fits(section, line.section) && fits(pattern, line.text);

export const replaceLine = (config: string, { index }: Line, text: string): string =>
  config.split('\n').with(index, `  ${text}`).join('\n');
