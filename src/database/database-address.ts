import { omitUndefined } from '../core/omit-undefined.ts';
import { QuorateError } from '../core/errors.ts';
import {
  type DatabaseAddress,
  type DatabaseEngine,
  DEFAULT_DATABASE_PORTS,
  type DatabaseTlsMode,
} from './drivers/driver-interface.ts';
import { type VaultSession, databaseEngineError } from './vault-session.ts';
import { type ResponseFields, getResponseData } from '../vault/responses/parse.ts';
import { diagnoseDatabaseRoleNotGranted, diagnoseMissingRole } from './diagnose-credential-failure.ts';

const SCHEMES: Readonly<Record<string, DatabaseEngine>> = {
  'postgresql:': 'postgresql',
  'postgres:': 'postgresql',
  'mysql:': 'mysql',
  'mariadb:': 'mysql',
  'redis:': 'redis',
  'rediss:': 'redis',
  'valkey:': 'redis',
  'valkeys:': 'redis',
  'mongodb:': 'mongodb',
  'mongodb+srv:': 'mongodb',
};
const MODES: readonly DatabaseTlsMode[] = ['disable', 'prefer', 'require', 'verify-ca', 'verify-full'];
/** MySQL's words for them. */
const MYSQL_MODES: Readonly<Record<string, DatabaseTlsMode>> = {
  'disabled': 'disable',
  'preferred': 'prefer',
  'required': 'require',
  'verify-identity': 'verify-full',
};
/** What else protects a connection of libpq, and is not passed on to programs; by these values nothing is asked for. */
const PROTECTIONS = [
  ...['channel_binding', 'gssencmode', 'require_auth', 'sslcert', 'sslcrl', 'sslcrldir', 'sslkey'],
  ...['ssl_min_protocol_version', 'sslnegotiation'],
  ...['ssl-cert', 'ssl-key', 'ssl-crl', 'ssl-crlpath', 'ssl-capath', 'ssl-cipher', 'tls-version'],
];
const NOT_ASKED = ['', 'disable', 'prefer', 'postgres'];
/** The words of Go's MySQL driver, which are in the server's connection. */
const GO_MODES: Readonly<Record<string, DatabaseTlsMode>> = {
  'true': 'verify-full',
  'false': 'disable',
  'skip-verify': 'require',
  'preferred': 'prefer',
};

/** How drivers are told to choose among several hosts, and the values by which they do not. */
const CHOOSING = [
  ...['load_balance_hosts', 'targetServerType', 'loadBalanceHosts'],
  ...['failover', 'loadBalanceStrategy'],
];
const NOT_CHOOSING = ['', 'any', 'disable', 'false'];

const TARGET_HINT =
  "Pass the database's address without credentials: --target postgresql://db.example:5432/app?sslmode=verify-full (or mysql://..., rediss://...)";

function unknown(message: string, hint = TARGET_HINT): QuorateError {
  return new QuorateError('database-target-unknown', message, { hint });
}

/**
 * Several hosts stand in the host's place, in the query, or in MySQL's brackets; JDBC's words for failover stand before
 * them. The first alone would be the wrong one after a failover, and only programs of libpq take all.
 * @throws QuorateError `database-target-unknown`.
 */
function assertSingleHostUrl(text: string, whose: string): void {
  const [, jdbc, scheme = '', failover, hosts = ''] =
    /^(jdbc:)?(\w+:)(?:(\w[\w-]*):)?\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(text) ?? [];
  if (!Object.hasOwn(SCHEMES, scheme)) return;
  if (jdbc === undefined && SCHEMES[scheme] === 'postgresql') return;
  const inQuery = /[?&](?:host|hostaddr|port)=[^&]*(?:,|%2C)/i.test(text);
  if (failover === undefined && !/,|%2C|address=/i.test(hosts) && !inQuery) return;
  throw unknown(
    `${whose} has several hosts, but quorate and its output formats support only one`,
    'Pass --target with one address that always points to the primary, such as a DNS name or a proxy.',
  );
}

function unsupportedDatabaseError(): QuorateError {
  return new QuorateError(
    'database-target-unknown',
    "the server's connection uses a database type that quorate does not support",
    {
      hint: 'Use --preset plain, which passes only the user name and password. Or pass the address without credentials, with --target postgresql://... (mysql, rediss)',
    },
  );
}

/**
 * Where the database is, from an address without a login, as people give it.
 * @throws QuorateError `database-target-unknown`. The text is not quoted: somebody may put a password in it.
 */
export function parseDatabaseAddress(text: string): DatabaseAddress {
  assertSingleHostUrl(text, '--target');
  const url = toUrl(text);
  const engine = url === null ? undefined : SCHEMES[url.protocol];
  if (url === null || engine === undefined) throw unknown('--target is not a database URL');
  if (url.username !== '' || url.password !== '') throw unknown('--target must not contain credentials');
  const ignored =
    PROTECTIONS.find((one) => !NOT_ASKED.includes(url.searchParams.get(one) ?? '')) ??
    CHOOSING.find((one) => !NOT_CHOOSING.includes(url.searchParams.get(one) ?? ''));
  if (ignored !== undefined) {
    throw new QuorateError(
      'database-target-unknown',
      `--target contains ${ignored}, which quorate does not pass on to the program`,
      {
        hint: "Remove the parameter from --target and set it in the program's environment: PGSSLCERT and PGSSLKEY for a client certificate (quorate also reads them), or ~/.my.cnf for MySQL.",
      },
    );
  }
  return fromUrl(url, engine);
}

/** From the server's own connection, `connection_url` of `MOUNT/config/NAME`. */
export function parseConnectionUrl(text: string): DatabaseAddress {
  const mysql = /@(?:tcp|unix)\((?<at>[^)]*)\)\/(?<database>[^?]*)(?:\?(?<query>.*))?$/.exec(text)?.groups;
  if (mysql !== undefined) return fromGo(mysql['at'] ?? '', mysql['database'] ?? '', mysql['query'] ?? '');
  const plain = text.replaceAll(/\{\{[^}]*\}\}/g, 'x');
  assertSingleHostUrl(plain, "the server's connection");
  const url = toUrl(plain);
  const engine = url === null ? undefined : SCHEMES[url.protocol];
  if (url === null || engine === undefined) throw unsupportedDatabaseError();
  return fromUrl(url, engine);
}

/** Several hosts with ports of their own are in no URL but libpq's, which takes them from the query too. */
function toUrl(text: string): URL | null {
  const [, start = '', hosts, rest = ''] =
    /^(postgres(?:ql)?:\/\/(?:[^/?#@]*@)?)([^/?#@]*,[^/?#@]*)([^]*)$/.exec(text) ?? [];
  if (hosts === undefined) return URL.parse(text);
  const url = URL.parse(`${start}several${rest}`);
  const places = hosts.split(',').map((one) => /^(?:\[([^\]]*)\]|([^:]*))(?::([0-9]*))?$/.exec(one));
  if (url === null || places.includes(null)) return null;
  if (!url.searchParams.has('host')) {
    url.searchParams.set('host', places.map((one) => one?.[1] ?? decoded(one?.[2] ?? '')).join(','));
    url.searchParams.set('port', places.map((one) => one?.[3] ?? '').join(','));
  }
  return url;
}

function fromUrl(url: URL, engine: DatabaseEngine): DatabaseAddress {
  if (engine === 'mongodb') return parseMongodb(url);
  // A socket's folder is an encoded host, or stands in the query as libpq has it.
  const host = url.searchParams.get('host') ?? decoded(url.hostname.replace(/^\[(.*)\]$/, '$1'));
  // `ssl=true` is how JDBC and node-postgres ask, and means this to libpq.
  const unsaid = engine === 'redis' ? redisMode(url) : 'prefer';
  const asked = /^(?:false|0)?$/i.test(url.searchParams.get('ssl') ?? '') ? unsaid : 'require';
  const caFile = url.searchParams.get('sslrootcert') ?? url.searchParams.get('ssl-ca') ?? undefined;
  // libpq 16 takes the machine's authorities with full verification only.
  const standard = caFile === 'system' ? 'verify-full' : asked;
  const mode = (url.searchParams.get('sslmode') ?? url.searchParams.get('ssl-mode') ?? standard)
    .toLowerCase()
    .replace('_', '-');
  const tls = MODES.find((one) => one === mode) ?? (Object.hasOwn(MYSQL_MODES, mode) ? MYSQL_MODES[mode] : undefined);
  if (host === '' || tls === undefined) throw unknown("the database's address has no host, or an unknown sslmode");
  const database = decoded(url.pathname.replace(/^\//, ''));
  if (engine === 'redis') checkRedis(url, { host, tls, database });
  const sessions = engine === 'postgresql' ? (url.searchParams.get('target_session_attrs') ?? '') : '';
  return {
    engine,
    host,
    ...portsOf(url, engine),
    database,
    tls,
    ...omitUndefined({ caFile }),
    ...(sessions === '' ? {} : { sessions }),
  };
}

/** Libpq's one port is for all hosts; one that is left out is the usual one. */
function portsOf(url: URL, engine: DatabaseEngine): Pick<DatabaseAddress, 'port' | 'ports'> {
  const text = (engine === 'postgresql' ? url.searchParams.get('port') : null) ?? url.port;
  const ports = text.split(',').map((one) => (one === '' ? DEFAULT_DATABASE_PORTS[engine] : Number(one)));
  const [port = DEFAULT_DATABASE_PORTS[engine]] = ports;
  if (ports.some((one) => !Number.isInteger(one))) throw unknown("the database's address has an invalid port");
  return ports.every((one) => one === port) ? { port } : { port, ports };
}

/** As https is to http. */
const redisMode = ({ protocol }: URL): DatabaseTlsMode =>
  protocol === 'rediss:' || protocol === 'valkeys:' ? 'verify-full' : 'disable';

function checkRedis(url: URL, { host, tls, database }: Pick<DatabaseAddress, 'host' | 'tls' | 'database'>): void {
  if (host.startsWith('/')) throw unknown('quorate connects to Redis by TCP, not through a socket');
  if (!/^[0-9]*$/.test(database)) throw unknown('a Redis database must be a number, not a name');
  if (tls === 'prefer' || (tls === 'disable' && redisMode(url) !== 'disable'))
    throw unknown("the database's address does not specify whether to use TLS");
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw unknown("the database's address has an invalid % escape");
  }
}

function fromGo(at: string, path: string, query: string): DatabaseAddress {
  // Go's driver decodes it from 1.8 on; before, names with a % stood as they are.
  const database = /%(?![0-9A-Fa-f]{2})/.test(path) ? path : decoded(path);
  const mode = new URLSearchParams(query).get('tls') ?? 'verify-full';
  const common = { engine: 'mysql', database, tls: GO_MODES[mode] ?? 'verify-full' } as const;
  if (at.startsWith('/')) return { ...common, host: at, port: DEFAULT_DATABASE_PORTS.mysql };
  const url = URL.parse(`mysql://${at}`);
  if (url === null || url.hostname === '') throw unsupportedDatabaseError();
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
  return { ...common, host, port: url.port === '' ? DEFAULT_DATABASE_PORTS.mysql : Number(url.port) };
}

/** As the plugins read what somebody wrote. */
const isTrue = (value: unknown): boolean => /^(?:true|t|1)$/i.test(String(value));

/**
 * Where the server's own connection leads, from `MOUNT/config/NAME` as it is read. A file of the server's machine means
 * nothing on this one, and is left out.
 * @throws QuorateError `database-target-unknown`.
 */
export function parseConnectionSettings(settings: ResponseFields): DatabaseAddress {
  const details = (settings['connection_details'] ?? {}) as ResponseFields;
  const { connection_url: url, host, port } = details;
  // These plugins take the parts of an address, and so do others, of databases that quorate cannot log in to.
  if (typeof host === 'string' && /redis|valkey/.test(String(settings['plugin_name']))) {
    const tls = !isTrue(details['tls']) ? 'disable' : isTrue(details['insecure_tls']) ? 'require' : 'verify-full';
    return { engine: 'redis', host, port: Number(port ?? DEFAULT_DATABASE_PORTS.redis), database: '', tls };
  }
  if (typeof url !== 'string') throw unsupportedDatabaseError();
  const { caFile: _theirs, ...target } = parseConnectionUrl(url);
  const isMongodb = target.engine === 'mongodb';
  if (isMongodb ? target.tls !== 'disable' : url.includes('://') || /[?&]tls=/.test(url)) return target;
  // Go's drivers encrypt nothing by themselves; the plugins have them verify, where they were given a certificate.
  const hasTls = [details['tls_ca'], details['tls_certificate_key']].some(
    (one) => typeof one === 'string' && one !== '',
  );
  return {
    ...target,
    tls: !hasTls ? (isMongodb ? 'disable' : 'prefer') : isTrue(details['tls_skip_verify']) ? 'require' : 'verify-full',
  };
}

/** By whom the server verifies the database, in PEM, where it tells. */
export function readConnectionCa(settings: ResponseFields): string | undefined {
  const { tls_ca: sql, ca_cert: redis } = (settings['connection_details'] ?? {}) as ResponseFields;
  return [sql, redis].find((one): one is string => typeof one === 'string' && one !== '');
}

/** Where a database is, and by whom the server verifies it, in PEM, where it tells: a file of its own machine is none. */
export interface DiscoveredDatabaseAddress {
  readonly target: DatabaseAddress;
  readonly authority: string | undefined;
  /** Whether the role's users have to show a client certificate that quorate has none of. */
  readonly demandsCertificate?: boolean;
}

/**
 * Asks the server where the database of a role is.
 * @throws QuorateError `database-target-unknown` when it does not say, or may not; `denied` when the login is for other
 *   roles; `server-error` when there is no such role; `server-unreachable` and the like.
 */
export async function discoverDatabaseAddress(
  caller: VaultSession,
  mount: string,
  role: string,
  signal: AbortSignal,
): Promise<DiscoveredDatabaseAddress> {
  const read = async (path: string): Promise<ResponseFields> => {
    const reply = await caller.request('GET', path, undefined, { signal });
    if (reply.status === 404 && path.startsWith(`${mount}/roles/`))
      throw await diagnoseMissingRole(caller, { mount, role }, reply, signal);
    if (reply.status === 403 || reply.status === 404) {
      const other = reply.status === 403 ? await diagnoseDatabaseRoleNotGranted(caller, role, { signal }) : undefined;
      throw (
        other ??
        unknown(`cannot read the database's address for role ${role} from the server (GET ${path}: ${reply.status})`)
      );
    }
    if (reply.status !== 200) throw databaseEngineError(`GET ${path}`, reply);
    return getResponseData(reply);
  };
  const { db_name: name, creation_statements: creation } = await read(`${mount}/roles/${role}`);
  const settings = await read(`${mount}/config/${String(name)}`);
  const statements = Array.isArray(creation) ? creation.map(String) : [];
  return {
    target: withMongodbAuthSource(parseConnectionSettings(settings), statements),
    authority: readConnectionCa(settings),
    demandsCertificate: requiresClientCertificate(statements),
  };
}

/** The hosts of a target, each with its port. Only those of PostgreSQL can be several. */
export function listDatabaseHosts({
  engine,
  host,
  port,
  ports = [],
}: DatabaseAddress): readonly { host: string; port: number }[] {
  const hosts = engine === 'postgresql' ? host.split(',') : [host];
  return hosts.map((one, index) => ({ host: one, port: ports[index] ?? port }));
}

/** As libpq takes it, beside `host`. */
export const formatDatabasePorts = ({ port, ports = [port] }: DatabaseAddress): string => ports.join(',');

/** Where quorate itself logs in. @throws QuorateError `database-target-unknown` for several hosts. */
export function requireSingleHost(target: DatabaseAddress): DatabaseAddress {
  if (listDatabaseHosts(target).length === 1) return target;
  throw new QuorateError(
    'database-target-unknown',
    "the database's address has several hosts, but quorate itself can log in to only one",
    {
      hint: 'Pass one address that always points to the primary, such as a DNS name or a proxy: with --target, or with --prove-at if the program can use all hosts.',
    },
  );
}

/**
 * An address of MongoDB, in the words of its drivers.
 * @throws QuorateError `database-target-unknown` for what quorate would not pass on.
 */
function parseMongodb(url: URL): DatabaseAddress {
  const { searchParams: options } = url;
  const isTrue = (...names: readonly string[]): boolean => names.some((name) => options.get(name) === 'true');
  if (url.protocol === 'mongodb+srv:') {
    throw new QuorateError(
      'database-target-unknown',
      'a mongodb+srv address resolves to several hosts, but quorate supports only one',
      {
        hint: 'Pass one host, from which drivers discover the others: --target mongodb://db1.example/app?tls=true&replicaSet=rs0',
      },
    );
  }
  const mechanism = options.get('authMechanism') ?? 'SCRAM-SHA-256';
  if (!mechanism.startsWith('SCRAM') || options.has('tlsCertificateKeyFile')) {
    throw new QuorateError(
      'database-target-unknown',
      "the database's address requires certificate or other non-password authentication",
      {
        hint: 'Pass the address without credentials: --target mongodb://db.example/app?tls=true',
      },
    );
  }
  const tls: DatabaseTlsMode = !isTrue('tls', 'ssl')
    ? 'disable'
    : isTrue('tlsInsecure', 'tlsAllowInvalidCertificates')
      ? 'require'
      : isTrue('tlsAllowInvalidHostnames')
        ? 'verify-ca'
        : 'verify-full';
  const more = {
    caFile: options.get('tlsCAFile'),
    userDatabase: options.get('authSource'),
    replicaSet: options.get('replicaSet'),
  };
  return {
    engine: 'mongodb',
    host: decoded(url.hostname.replace(/^\[(.*)\]$/, '$1')),
    port: url.port === '' ? 27017 : Number(url.port),
    database: decoded(url.pathname.replace(/^\//, '')),
    tls,
    ...Object.fromEntries(Object.entries(more).filter(([, value]) => value !== null && value !== '')),
  };
}

/** As the plugin takes it: `{"db": "admin", "roles": ["readWrite", {"role": "read", "db": "app"}]}`. */
interface Creation {
  readonly db?: unknown;
  readonly roles?: unknown;
}

/**
 * The server's connection to MongoDB leads to the database of its own account. Where a role's users are, and for which
 * database they are made, is in the statement that makes them.
 * @param creation the role's statements.
 */
export function withMongodbAuthSource(target: DatabaseAddress, creation: readonly string[]): DatabaseAddress {
  if (target.engine !== 'mongodb') return target;
  const { db, roles } = parseCreation(creation[0]);
  const users = typeof db === 'string' && db !== '' ? db : 'admin';
  const named = (Array.isArray(roles) ? roles : []).map((one) => (one as { readonly db?: unknown } | null)?.db);
  const wanted = named.find((one): one is string => typeof one === 'string' && one !== '') ?? users;
  const isOwn = target.database !== '' && target.database !== 'admin';
  return { ...target, userDatabase: target.userDatabase ?? users, database: isOwn ? target.database : wanted };
}

function parseCreation(text = ''): Creation {
  try {
    return (JSON.parse(text) ?? {}) as Creation;
  } catch {
    return {};
  }
}

/**
 * Whether users that these statements make have to show a client certificate, in MariaDB and MySQL: they refuse a login
 * without one as if its password were wrong.
 */
export const requiresClientCertificate = (creation: readonly string[]): boolean =>
  creation.some((one) => /\bREQUIRE\s+(?:X509|SUBJECT|ISSUER)\b/i.test(one));
