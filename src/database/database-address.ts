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
/** MySQL's names for the TLS modes. */
const MYSQL_MODES: Readonly<Record<string, DatabaseTlsMode>> = {
  'disabled': 'disable',
  'preferred': 'prefer',
  'required': 'require',
  'verify-identity': 'verify-full',
};
/** Other connection security parameters, which are not passed on to programs, and the values that leave them off. */
const SECURITY_PARAMETERS = [
  ...['channel_binding', 'gssencmode', 'require_auth', 'sslcert', 'sslcrl', 'sslcrldir', 'sslkey'],
  ...['ssl_min_protocol_version', 'sslnegotiation'],
  ...['ssl-cert', 'ssl-key', 'ssl-crl', 'ssl-crlpath', 'ssl-capath', 'ssl-cipher', 'tls-version'],
];
const SECURITY_OFF_VALUES = ['', 'disable', 'prefer', 'postgres'];
/** The TLS modes of Go's MySQL driver, which Vault's connection uses. */
const GO_MODES: Readonly<Record<string, DatabaseTlsMode>> = {
  'true': 'verify-full',
  'false': 'disable',
  'skip-verify': 'require',
  'preferred': 'prefer',
};

/** Driver parameters for choosing among several hosts, and the values that leave them off. */
const HOST_SELECTION_PARAMETERS = [
  ...['load_balance_hosts', 'targetServerType', 'loadBalanceHosts'],
  ...['failover', 'loadBalanceStrategy'],
];
const HOST_SELECTION_OFF_VALUES = ['', 'any', 'disable', 'false'];

const TARGET_HINT =
  "Pass the database's address without credentials: --target postgresql://db.example:5432/app?sslmode=verify-full (or mysql://..., rediss://...)";

function unknownTargetError(message: string, hint = TARGET_HINT): QuorateError {
  return new QuorateError('database-target-unknown', message, { hint });
}

/**
 * Rejects a URL with several hosts, unless it is a libpq URL: only libpq programs can be given them all. The hosts may
 * be in the authority, in the query or in MySQL's brackets, or follow a JDBC failover keyword. Using only the first
 * host would be wrong after a failover.
 * @throws QuorateError `database-target-unknown`.
 */
function assertSingleHostUrl(text: string, subject: string): void {
  const [, jdbc, scheme = '', failover, hosts = ''] =
    /^(jdbc:)?(\w+:)(?:(\w[\w-]*):)?\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(text) ?? [];
  if (!Object.hasOwn(SCHEMES, scheme)) return;
  if (jdbc === undefined && SCHEMES[scheme] === 'postgresql') return;
  const inQuery = /[?&](?:host|hostaddr|port)=[^&]*(?:,|%2C)/i.test(text);
  if (failover === undefined && !/,|%2C|address=/i.test(hosts) && !inQuery) return;
  throw unknownTargetError(
    `${subject} has several hosts, but quorate and its output formats support only one`,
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
 * Parses a user-supplied database URL without credentials.
 * @throws QuorateError `database-target-unknown`. The error does not quote the URL, which may contain a password.
 */
export function parseDatabaseAddress(text: string): DatabaseAddress {
  assertSingleHostUrl(text, '--target');
  const url = toUrl(text);
  const engine = url === null ? undefined : SCHEMES[url.protocol];
  if (url === null || engine === undefined) throw unknownTargetError('--target is not a database URL');
  if (url.username !== '' || url.password !== '') throw unknownTargetError('--target must not contain credentials');
  const ignored =
    SECURITY_PARAMETERS.find((one) => !SECURITY_OFF_VALUES.includes(url.searchParams.get(one) ?? '')) ??
    HOST_SELECTION_PARAMETERS.find((one) => !HOST_SELECTION_OFF_VALUES.includes(url.searchParams.get(one) ?? ''));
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

/** Parses the `connection_url` of a Vault connection (`MOUNT/config/NAME`). */
export function parseConnectionUrl(text: string): DatabaseAddress {
  const mysql = /@(?:tcp|unix)\((?<at>[^)]*)\)\/(?<database>[^?]*)(?:\?(?<query>.*))?$/.exec(text)?.groups;
  if (mysql !== undefined) return fromGoMysqlDsn(mysql['at'] ?? '', mysql['database'] ?? '', mysql['query'] ?? '');
  const urlWithoutTemplates = text.replaceAll(/\{\{[^}]*\}\}/g, 'x');
  assertSingleHostUrl(urlWithoutTemplates, "the server's connection");
  const url = toUrl(urlWithoutTemplates);
  const engine = url === null ? undefined : SCHEMES[url.protocol];
  if (url === null || engine === undefined) throw unsupportedDatabaseError();
  return fromUrl(url, engine);
}

/**
 * Parses a URL. A libpq list of hosts and ports is not valid URL syntax, so it is moved into the query, where libpq
 * also accepts it.
 */
function toUrl(text: string): URL | null {
  const [, start = '', hosts, rest = ''] =
    /^(postgres(?:ql)?:\/\/(?:[^/?#@]*@)?)([^/?#@]*,[^/?#@]*)([^]*)$/.exec(text) ?? [];
  if (hosts === undefined) return URL.parse(text);
  const url = URL.parse(`${start}several${rest}`);
  const hostMatches = hosts.split(',').map((one) => /^(?:\[([^\]]*)\]|([^:]*))(?::([0-9]*))?$/.exec(one));
  if (url === null || hostMatches.includes(null)) return null;
  if (!url.searchParams.has('host')) {
    url.searchParams.set('host', hostMatches.map((one) => one?.[1] ?? decodeUrlComponent(one?.[2] ?? '')).join(','));
    url.searchParams.set('port', hostMatches.map((one) => one?.[3] ?? '').join(','));
  }
  return url;
}

function fromUrl(url: URL, engine: DatabaseEngine): DatabaseAddress {
  if (engine === 'mongodb') return parseMongodb(url);
  // A socket folder is given as a percent-encoded host, or in the query as in libpq.
  const host = url.searchParams.get('host') ?? decodeUrlComponent(url.hostname.replace(/^\[(.*)\]$/, '$1'));
  // JDBC and node-postgres request TLS with `ssl=true`, which libpq treats as `require`.
  const defaultMode = engine === 'redis' ? redisMode(url) : 'prefer';
  const requestedMode = /^(?:false|0)?$/i.test(url.searchParams.get('ssl') ?? '') ? defaultMode : 'require';
  const caFile = url.searchParams.get('sslrootcert') ?? url.searchParams.get('ssl-ca') ?? undefined;
  // libpq 16 allows the system's CAs only with verify-full.
  const fallbackMode = caFile === 'system' ? 'verify-full' : requestedMode;
  const mode = (url.searchParams.get('sslmode') ?? url.searchParams.get('ssl-mode') ?? fallbackMode)
    .toLowerCase()
    .replace('_', '-');
  const tls = MODES.find((one) => one === mode) ?? (Object.hasOwn(MYSQL_MODES, mode) ? MYSQL_MODES[mode] : undefined);
  if (host === '' || tls === undefined)
    throw unknownTargetError("the database's address has no host, or an unknown sslmode");
  const database = decodeUrlComponent(url.pathname.replace(/^\//, ''));
  if (engine === 'redis') checkRedis(url, { host, tls, database });
  const sessions = engine === 'postgresql' ? (url.searchParams.get('target_session_attrs') ?? '') : '';
  return {
    engine,
    host,
    ...parsePorts(url, engine),
    database,
    tls,
    ...omitUndefined({ caFile }),
    ...(sessions === '' ? {} : { sessions }),
  };
}

/** Parses the ports. As in libpq, a single port applies to all hosts, and an omitted port is the default. */
function parsePorts(url: URL, engine: DatabaseEngine): Pick<DatabaseAddress, 'port' | 'ports'> {
  const text = (engine === 'postgresql' ? url.searchParams.get('port') : null) ?? url.port;
  const ports = text.split(',').map((one) => (one === '' ? DEFAULT_DATABASE_PORTS[engine] : Number(one)));
  const [port = DEFAULT_DATABASE_PORTS[engine]] = ports;
  if (ports.some((one) => !Number.isInteger(one)))
    throw unknownTargetError("the database's address has an invalid port");
  return ports.every((one) => one === port) ? { port } : { port, ports };
}

/** Returns the TLS mode of a Redis scheme: rediss and valkeys imply TLS, as https does. */
const redisMode = ({ protocol }: URL): DatabaseTlsMode =>
  protocol === 'rediss:' || protocol === 'valkeys:' ? 'verify-full' : 'disable';

function checkRedis(url: URL, { host, tls, database }: Pick<DatabaseAddress, 'host' | 'tls' | 'database'>): void {
  if (host.startsWith('/')) throw unknownTargetError('quorate connects to Redis by TCP, not through a socket');
  if (!/^[0-9]*$/.test(database)) throw unknownTargetError('a Redis database must be a number, not a name');
  if (tls === 'prefer' || (tls === 'disable' && redisMode(url) !== 'disable'))
    throw unknownTargetError("the database's address does not specify whether to use TLS");
}

function decodeUrlComponent(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw unknownTargetError("the database's address has an invalid % escape");
  }
}

function fromGoMysqlDsn(address: string, path: string, query: string): DatabaseAddress {
  // Go's driver decodes the name since version 1.8. Before that, a % in a name was literal.
  const database = /%(?![0-9A-Fa-f]{2})/.test(path) ? path : decodeUrlComponent(path);
  const mode = new URLSearchParams(query).get('tls') ?? 'verify-full';
  const common = { engine: 'mysql', database, tls: GO_MODES[mode] ?? 'verify-full' } as const;
  if (address.startsWith('/')) return { ...common, host: address, port: DEFAULT_DATABASE_PORTS.mysql };
  const url = URL.parse(`mysql://${address}`);
  if (url === null || url.hostname === '') throw unsupportedDatabaseError();
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
  return { ...common, host, port: url.port === '' ? DEFAULT_DATABASE_PORTS.mysql : Number(url.port) };
}

/** Parses a boolean setting as the database plugins do. */
const isTrue = (value: unknown): boolean => /^(?:true|t|1)$/i.test(String(value));

/**
 * Returns the database address of a Vault connection, from the settings read at `MOUNT/config/NAME`. A CA file path is
 * omitted, because it refers to the Vault server's machine.
 * @throws QuorateError `database-target-unknown`.
 */
export function parseConnectionSettings(settings: ResponseFields): DatabaseAddress {
  const details = (settings['connection_details'] ?? {}) as ResponseFields;
  const { connection_url: url, host, port } = details;
  // The Redis and Valkey plugins take a host and a port. So do plugins for databases that quorate does not support.
  if (typeof host === 'string' && /redis|valkey/.test(String(settings['plugin_name']))) {
    const tls = !isTrue(details['tls']) ? 'disable' : isTrue(details['insecure_tls']) ? 'require' : 'verify-full';
    return { engine: 'redis', host, port: Number(port ?? DEFAULT_DATABASE_PORTS.redis), database: '', tls };
  }
  if (typeof url !== 'string') throw unsupportedDatabaseError();
  const { caFile: _serverCaFile, ...target } = parseConnectionUrl(url);
  const isMongodb = target.engine === 'mongodb';
  if (isMongodb ? target.tls !== 'disable' : url.includes('://') || /[?&]tls=/.test(url)) return target;
  // Go's drivers use no TLS by default. The plugins enable verification if they were given a certificate.
  const hasTls = [details['tls_ca'], details['tls_certificate_key']].some(
    (one) => typeof one === 'string' && one !== '',
  );
  return {
    ...target,
    tls: !hasTls ? (isMongodb ? 'disable' : 'prefer') : isTrue(details['tls_skip_verify']) ? 'require' : 'verify-full',
  };
}

/** Returns the PEM CA certificate with which Vault verifies the database, if the settings include it. */
export function readConnectionCa(settings: ResponseFields): string | undefined {
  const { tls_ca: sql, ca_cert: redis } = (settings['connection_details'] ?? {}) as ResponseFields;
  return [sql, redis].find((one): one is string => typeof one === 'string' && one !== '');
}

/**
 * A database's address, and Vault's PEM CA certificate for it. The CA is undefined if it is a file on Vault's machine.
 */
export interface DiscoveredDatabaseAddress {
  readonly target: DatabaseAddress;
  readonly authority: string | undefined;
  /** Whether the role's users must present a client certificate, which quorate does not have. */
  readonly demandsCertificate?: boolean;
}

/**
 * Reads the address of a role's database from Vault.
 * @throws QuorateError `database-target-unknown` if the address is missing or may not be read; `denied` if the token is
 * for other roles; `server-error` if there is no such role; `server-unreachable` and the like.
 */
export async function discoverDatabaseAddress(
  session: VaultSession,
  mount: string,
  role: string,
  signal: AbortSignal,
): Promise<DiscoveredDatabaseAddress> {
  const read = async (path: string): Promise<ResponseFields> => {
    const response = await session.request('GET', path, undefined, { signal });
    if (response.status === 404 && path.startsWith(`${mount}/roles/`))
      throw await diagnoseMissingRole(session, { mount, role }, response, signal);
    if (response.status === 403 || response.status === 404) {
      const roleError =
        response.status === 403 ? await diagnoseDatabaseRoleNotGranted(session, role, { signal }) : undefined;
      throw (
        roleError ??
        unknownTargetError(
          `cannot read the database's address for role ${role} from the server (GET ${path}: ${response.status})`,
        )
      );
    }
    if (response.status !== 200) throw databaseEngineError(`GET ${path}`, response);
    return getResponseData(response);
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

/** Returns the hosts of an address, each with its port. Only PostgreSQL addresses can have several. */
export function listDatabaseHosts({
  engine,
  host,
  port,
  ports = [],
}: DatabaseAddress): readonly { host: string; port: number }[] {
  const hosts = engine === 'postgresql' ? host.split(',') : [host];
  return hosts.map((one, index) => ({ host: one, port: ports[index] ?? port }));
}

/** Formats the ports as libpq's `port` parameter. */
export const formatDatabasePorts = ({ port, ports = [port] }: DatabaseAddress): string => ports.join(',');

/**
 * Returns an address that quorate itself can log in to.
 * @throws QuorateError `database-target-unknown` for several hosts.
 */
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
 * Parses a MongoDB connection string.
 * @throws QuorateError `database-target-unknown` for settings that quorate would not pass on.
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
      'the MongoDB URL specifies a client certificate or another non-password authentication mechanism',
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
  const optionalSettings = {
    caFile: options.get('tlsCAFile'),
    userDatabase: options.get('authSource'),
    replicaSet: options.get('replicaSet'),
  };
  return {
    engine: 'mongodb',
    host: decodeUrlComponent(url.hostname.replace(/^\[(.*)\]$/, '$1')),
    port: url.port === '' ? 27017 : Number(url.port),
    database: decodeUrlComponent(url.pathname.replace(/^\//, '')),
    tls,
    ...Object.fromEntries(Object.entries(optionalSettings).filter(([, value]) => value !== null && value !== '')),
  };
}

/** The plugin's creation statement: `{"db": "admin", "roles": ["readWrite", {"role": "read", "db": "app"}]}`. */
interface MongodbCreationStatement {
  readonly db?: unknown;
  readonly roles?: unknown;
}

/**
 * Adds a role's authentication database and target database to a MongoDB address. Vault's connection names the database
 * of Vault's own account, so both are taken from the role's creation statement.
 * @param creation the role's creation statements.
 */
export function withMongodbAuthSource(target: DatabaseAddress, creation: readonly string[]): DatabaseAddress {
  if (target.engine !== 'mongodb') return target;
  const { db, roles } = parseCreation(creation[0]);
  const userDatabase = typeof db === 'string' && db !== '' ? db : 'admin';
  const roleDatabases = (Array.isArray(roles) ? roles : []).map((one) => (one as { readonly db?: unknown } | null)?.db);
  const roleDatabase =
    roleDatabases.find((one): one is string => typeof one === 'string' && one !== '') ?? userDatabase;
  const hasExplicitDatabase = target.database !== '' && target.database !== 'admin';
  return {
    ...target,
    userDatabase: target.userDatabase ?? userDatabase,
    database: hasExplicitDatabase ? target.database : roleDatabase,
  };
}

function parseCreation(text = ''): MongodbCreationStatement {
  try {
    return (JSON.parse(text) ?? {}) as MongodbCreationStatement;
  } catch {
    return {};
  }
}

/**
 * Reports whether MariaDB or MySQL users created by these statements must present a client certificate. A login without
 * one is rejected with the same error as a wrong password.
 */
export const requiresClientCertificate = (creation: readonly string[]): boolean =>
  creation.some((one) => /\bREQUIRE\s+(?:X509|SUBJECT|ISSUER)\b/i.test(one));
