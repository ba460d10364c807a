import { readFileSync } from 'node:fs';
import { extractCertificates } from '../../core/certificates.ts';
import { QuorateError } from '../../core/errors.ts';
import type { DatabaseAddress, DatabaseEngine } from '../drivers/driver-interface.ts';
import { listDatabaseHosts, formatDatabasePorts } from '../database-address.ts';
import type { DatabaseCredential } from '../lease.ts';

/** A credential and where it is good for, as texts: exists only while something is written. */
export interface CredentialFields {
  readonly username: string;
  readonly password: string;
  /** Undefined where no format wants it. */
  readonly target: DatabaseAddress | undefined;
  /** The id of its lease, which is no secret, where that is asked for. */
  readonly lease?: string;
}

export type CredentialFieldName = (typeof CREDENTIAL_FIELD_NAMES)[number];
export const CREDENTIAL_FIELD_NAMES = [
  'username',
  'password',
  'host',
  'port',
  'database',
  'sslmode',
  'sslrootcert',
  'target_session_attrs',
  'url',
  'jdbc-url',
  'prisma-url',
  'lease',
] as const;

/** Variables by the names that programs look for. Those whose value is not known are left out. */
export const DATABASE_ENV_PRESETS = {
  // libpq: psql, pg_dump, and nearly every driver.
  pg: {
    PGHOST: 'host',
    PGPORT: 'port',
    PGDATABASE: 'database',
    PGUSER: 'username',
    PGPASSWORD: 'password',
    PGSSLMODE: 'sslmode',
    PGSSLROOTCERT: 'sslrootcert',
    PGTARGETSESSIONATTRS: 'target_session_attrs',
  },
  // The clients of MySQL and MariaDB read MYSQL_PWD, MYSQL_HOST and MYSQL_TCP_PORT; programs by convention the others.
  mysql: {
    MYSQL_HOST: 'host',
    MYSQL_TCP_PORT: 'port',
    MYSQL_DATABASE: 'database',
    MYSQL_USER: 'username',
    MYSQL_PWD: 'password',
    MYSQL_SSL_CA: 'sslrootcert',
  },
  // redis-cli and valkey-cli read REDISCLI_AUTH alone; programs by convention the others.
  redis: {
    REDIS_URL: 'url',
    REDIS_HOST: 'host',
    REDIS_PORT: 'port',
    REDIS_USERNAME: 'username',
    REDIS_PASSWORD: 'password',
    REDISCLI_AUTH: 'password',
  },
  // No program of MongoDB's reads any by itself; its manuals call the first one so.
  mongodb: {
    MONGODB_URI: 'url',
    MONGODB_HOST: 'host',
    MONGODB_PORT: 'port',
    MONGODB_DATABASE: 'database',
    MONGODB_USERNAME: 'username',
    MONGODB_PASSWORD: 'password',
  },
  url: { DATABASE_URL: 'url' },
  // The URL of MariaDB's driver for Node, which Prisma uses, cannot name an authority.
  prisma: { DATABASE_URL: 'prisma-url', NODE_EXTRA_CA_CERTS: 'sslrootcert' },
  spring: {
    SPRING_DATASOURCE_URL: 'jdbc-url',
    SPRING_DATASOURCE_USERNAME: 'username',
    SPRING_DATASOURCE_PASSWORD: 'password',
  },
  flyway: { FLYWAY_URL: 'jdbc-url', FLYWAY_USER: 'username', FLYWAY_PASSWORD: 'password' },
  plain: { DB_USERNAME: 'username', DB_PASSWORD: 'password' },
} as const satisfies Readonly<Record<string, Readonly<Record<string, CredentialFieldName>>>>;

export type DatabaseEnvPresetName = keyof typeof DATABASE_ENV_PRESETS;
export const DATABASE_ENV_PRESET_NAMES = Object.keys(DATABASE_ENV_PRESETS) as readonly DatabaseEnvPresetName[];

export type EnvVariableToFieldMap = Readonly<Record<string, CredentialFieldName>>;

/** Whether a mapping can be filled only when it is known where the database is. */
export const envVariablesNeedDatabaseAddress = (mapping: EnvVariableToFieldMap): boolean =>
  Object.values(mapping).some((source) => !['username', 'password', 'lease'].includes(source));

/** The text of a credential; the caller drops it as soon as it is written. */
export function toCredentialFields(
  { username, password, lease }: DatabaseCredential,
  target: DatabaseAddress | undefined,
): CredentialFields {
  return { username, password: password.exposeText(), target, lease: lease.id };
}

/** Every form of the password in which a program, or a log, may show it. */
export const listValuesToMask = (fields: CredentialFields): readonly string[] => [
  ...[fields.password, percentEncode(fields.password)],
  ...(fields.target === undefined ? [] : [buildDatabaseUrl(fields, fields.target)]),
];

/** The variables of a mapping. @throws QuorateError `usage` for what a variable, or a JDBC URL, cannot hold. */
export function buildCredentialVariables(
  fields: CredentialFields,
  mapping: EnvVariableToFieldMap,
): ReadonlyMap<string, string> {
  const variables = new Map<string, string>();
  for (const [name, source] of Object.entries(mapping)) {
    const value = valueOf(fields, source);
    if (value === undefined) continue;
    if (value.includes('\0')) throw unrepresentableValueError('a variable', 'a NUL');
    variables.set(name, value);
  }
  return variables;
}

function valueOf(fields: CredentialFields, source: CredentialFieldName): string | undefined {
  const { username, password, target, lease } = fields;
  switch (source) {
    case 'username':
      return username;
    case 'password':
      return password;
    case 'host':
      return target?.host;
    case 'port':
      return target === undefined ? undefined : formatDatabasePorts(target);
    case 'database':
      return target?.database;
    case 'sslmode':
      return target?.tls;
    case 'sslrootcert':
      return target?.caFile;
    case 'target_session_attrs':
      return target?.sessions;
    case 'url':
      return target === undefined ? undefined : buildDatabaseUrl(fields, target);
    case 'jdbc-url':
      return target === undefined ? undefined : jdbcUrl(target);
    case 'prisma-url':
      return target === undefined ? undefined : prismaUrl(fields, target);
    case 'lease':
      return lease;
  }
}

/**
 * `postgresql://user:password@host:port/database?sslmode=...&sslrootcert=...`; for MySQL `mysql://`, with MySQL's own
 * `ssl-mode` and `ssl-ca`: https://dev.mysql.com/doc/refman/8.4/en/connecting-using-uri-or-key-value-pairs.html. For
 * Redis `rediss://` with TLS, and nothing more: clients have no common words for whom to trust, and some refuse any that
 * they do not know.
 */
export function buildDatabaseUrl(fields: CredentialFields, target: DatabaseAddress): string {
  const { engine, tls, caFile } = target;
  if (engine === 'redis') {
    const { host, port, database } = target;
    const login = `${percentEncode(fields.username)}:${percentEncode(fields.password)}`;
    return `${tls === 'disable' ? 'redis' : 'rediss'}://${login}@${urlHost(host)}:${port}/${database}`;
  }
  if (engine === 'mongodb') return `${urlStart(fields, target)}?${mongodbOptions(target)}`;
  const authority = (name: string): string => (caFile === undefined ? '' : `&${name}=${percentEncode(caFile)}`);
  if (engine === 'mysql')
    return `${urlStart(fields, target)}?ssl-mode=${toMysqlSslMode(tls)}${authority('ssl-ca')}${mysql2Tls(target)}`;
  const sessions = target.sessions === undefined ? '' : `&target_session_attrs=${percentEncode(target.sessions)}`;
  return `${urlStart(fields, target)}?sslmode=${tls}${authority('sslrootcert')}${sessions}`;
}

function urlStart({ username, password }: CredentialFields, target: DatabaseAddress): string {
  const at = `${urlPlaces(target)}/${percentEncode(target.database)}`;
  return `${target.engine}://${percentEncode(username)}:${percentEncode(password)}@${at}`;
}

const urlPlaces = (target: DatabaseAddress): string =>
  listDatabaseHosts(target)
    .map(({ host, port }) => `${urlHost(host)}:${port}`)
    .join(',');

/** An authority's file that is longer than that has no room in a variable, which Linux ends at 128 KiB. */
const MAX_INLINE_CA_BYTES = 64 * 1024;

/**
 * mysql2 for Node, and what builds on it, passes over MySQL's own words and then does not encrypt. It takes `ssl` as JSON,
 * with the authority itself (observed on 3.24.6). Without the authority it trusts those of Node.
 */
function mysql2Tls({ tls, caFile }: DatabaseAddress): string {
  if (tls === 'disable' || tls === 'prefer') return '';
  const ssl = tls === 'require' ? { rejectUnauthorized: false } : { verifyIdentity: tls === 'verify-full' };
  const ca = tls === 'require' || caFile === undefined ? undefined : readAuthority(caFile);
  return `&ssl=${percentEncode(JSON.stringify({ ...ssl, ca }))}`;
}

function readAuthority(file: string): string | undefined {
  try {
    const text = extractCertificates(readFileSync(file)).join('\n');
    return text === '' || text.length > MAX_INLINE_CA_BYTES ? undefined : text;
  } catch {
    // It may lie where the credential is used, and not here.
    return undefined;
  }
}

/**
 * Prisma's own engine, which migrates, knows no `verify-full` and checks nothing without `sslaccept=strict`. Its client
 * connects by pg, which checks the server by `sslmode=require` too, or by MariaDB's driver, which wants `ssl=true`.
 */
function prismaUrl(fields: CredentialFields, target: DatabaseAddress): string {
  const { engine, tls, caFile } = target;
  const accept = tls === 'require' ? 'accept_invalid_certs' : 'strict';
  const authority = (name: string): string => (caFile === undefined ? '' : `&${name}=${percentEncode(caFile)}`);
  if (engine === 'redis' || engine === 'mongodb') throw noUrl('Prisma');
  if (listDatabaseHosts(target).length > 1) {
    throw new QuorateError('usage', "Prisma supports only one host, but the database's address has several", {
      hint: 'Pass a single host with --target. The credential was revoked.',
    });
  }
  const start = urlStart(fields, target);
  if (engine === 'postgresql') {
    if (tls === 'disable' || tls === 'prefer') return `${start}?sslmode=${tls}`;
    return `${start}?sslmode=require&sslaccept=${accept}${authority('sslcert')}${authority('sslrootcert')}`;
  }
  if (tls === 'disable' || tls === 'prefer') return start;
  return `${start}?ssl=true&sslaccept=${accept}${authority('sslcert')}`;
}

/**
 * pgjdbc takes libpq's words for TLS and decodes what is encoded: https://jdbc.postgresql.org/documentation/use/.
 * @throws QuorateError `usage` for what the driver has no word for: it would go on without.
 */
function jdbcUrl(target: DatabaseAddress): string {
  const { engine, host, database, tls, caFile, sessions = '' } = target;
  if (engine === 'redis' || engine === 'mongodb') throw noUrl('JDBC');
  if (host.startsWith('/')) throw unsupportedByJdbcError('sockets');
  if (engine === 'mysql') return mariadbUrl(target);
  const authority = caFile === undefined ? '' : `&sslrootcert=${percentEncode(caFile)}`;
  const type = Object.hasOwn(SERVER_TYPES, sessions) ? `&targetServerType=${SERVER_TYPES[sessions] ?? ''}` : '';
  return `jdbc:postgresql://${urlPlaces(target)}/${percentEncode(database)}?sslmode=${tls}${authority}${type}`;
}

/** Pgjdbc's words for libpq's. */
const SERVER_TYPES: Readonly<Record<string, string>> = {
  'read-write': 'primary',
  'primary': 'primary',
  'read-only': 'secondary',
  'standby': 'secondary',
  'prefer-standby': 'preferSecondary',
};

/**
 * MariaDB Connector/J from 3.0 on encrypts only when it is told to, has no word for `prefer`, and takes everything as it
 * stands, without decoding (observed on 3.5.3):
 * https://mariadb.com/docs/connectors/mariadb-connector-j/using-tls-ssl-with-mariadb-java-connector.
 */
function mariadbUrl({ host, port, database, tls, caFile }: DatabaseAddress): string {
  if (tls === 'prefer') throw unsupportedByJdbcError('the TLS mode prefer');
  if (database.includes('?')) throw unsupportedByJdbcError('a ? in a database name');
  if (caFile?.includes('&') === true) throw unsupportedByJdbcError('an & in a file name');
  const authority = caFile === undefined ? '' : `&serverSslCert=${caFile}`;
  const mode = tls === 'require' ? 'trust' : tls;
  return `jdbc:mariadb://${urlHost(host)}:${port}/${database}?sslMode=${mode}${authority}`;
}

function noUrl(kind: string): QuorateError {
  return new QuorateError('usage', `${kind} URLs are not available for Redis and MongoDB`, {
    hint: 'Use the plain connection URL (url) instead. The credential was revoked.',
  });
}

function unsupportedByJdbcError(what: string): QuorateError {
  return new QuorateError('usage', `this database's JDBC driver does not support ${what}`, {
    hint: 'Pass the address with --target, with sslmode=verify-full, require or disable, or choose another format. The credential was revoked.',
  });
}

/** An IPv6 address stands in brackets; a socket's path is encoded. */
function urlHost(host: string): string {
  return /^[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*$/.test(host) ? `[${host}]` : percentEncode(host);
}

export function toMysqlSslMode(tls: DatabaseAddress['tls']): string {
  const words = {
    'disable': 'DISABLED',
    'prefer': 'PREFERRED',
    'require': 'REQUIRED',
    'verify-ca': 'VERIFY_CA',
    'verify-full': 'VERIFY_IDENTITY',
  };
  return words[tls];
}

/** Everything but RFC 3986's unreserved characters: libraries differ in what else they take as it is. */
export function percentEncode(text: string): string {
  return encodeURIComponent(text).replaceAll(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

/** A format has no way to write something; quorate does not write something else. */
export function unrepresentableValueError(what: string, character: string): QuorateError {
  return new QuorateError('usage', `the credential contains ${character}, which ${what} cannot represent`, {
    hint: 'Choose another format: json and yaml can represent any value. The credential was revoked.',
  });
}

/**
 * The options of a `mongodb://` address in the words that all of MongoDB's drivers share:
 * https://www.mongodb.com/docs/manual/reference/connection-string-options/. Java's passes over the authority's file, and
 * trusts what its own store has.
 */
function mongodbOptions({ tls, caFile, userDatabase = 'admin', replicaSet }: DatabaseAddress): string {
  const options = new Map([['authSource', userDatabase]]);
  if (replicaSet !== undefined) options.set('replicaSet', replicaSet);
  if (tls !== 'disable') {
    options.set('tls', 'true');
    if (tls === 'require') options.set('tlsInsecure', 'true');
    else if (tls === 'verify-ca') options.set('tlsAllowInvalidHostnames', 'true');
    if (tls !== 'require' && caFile !== undefined) options.set('tlsCAFile', caFile);
  }
  return [...options].map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join('&');
}

const ALL = ['postgresql', 'mysql', 'redis', 'mongodb'] as const satisfies readonly DatabaseEngine[];
const SQL = ['postgresql', 'mysql'] as const;

/** The databases whose programs read the variables of a preset. */
const PRESET_ENGINES: Readonly<Record<DatabaseEnvPresetName, readonly DatabaseEngine[]>> = {
  pg: ['postgresql'],
  mysql: ['mysql'],
  redis: ['redis'],
  mongodb: ['mongodb'],
  url: ALL,
  prisma: SQL,
  spring: SQL,
  flyway: SQL,
  plain: ALL,
};

/** The same of what `db exec` and `db creds` write. What is not here is for all. */
const KIND_ENGINES: Readonly<Record<string, readonly DatabaseEngine[]>> = {
  '--file pgpass': ['postgresql'],
  '--file pg-service': ['postgresql'],
  '--file my.cnf': ['mysql'],
  '--file json': ALL,
  '--format pgpass': ['postgresql'],
  '--format my.cnf': ['mysql'],
  '--format env': ALL,
  '--format url': ALL,
  '--format json': ALL,
};

const ENGINE_NAMES: Readonly<Record<DatabaseEngine, string>> = {
  postgresql: 'PostgreSQL',
  mysql: 'MariaDB or MySQL',
  redis: 'Redis or Valkey',
  mongodb: 'MongoDB',
};

export interface CredentialOutputOptions {
  readonly presets: readonly string[];
  readonly hasNames: boolean;
  /** The option and its value, such as `--file pgpass`. */
  readonly kind?: string;
}

/**
 * Refuses what no program of the database reads. Of several presets one is enough: a script may serve several databases.
 * @throws QuorateError `usage`.
 */
export function assertOutputOptionsMatchDatabase(
  engine: DatabaseEngine,
  { presets, hasNames, kind }: CredentialOutputOptions,
): void {
  if (kind !== undefined && KIND_ENGINES[kind]?.includes(engine) === false) {
    const [option = ''] = kind.split(' ');
    throw unfit(
      kind,
      engine,
      fitting(KIND_ENGINES, engine).filter((one) => one.startsWith(`${option} `)),
    );
  }
  const fits = fitting(PRESET_ENGINES, engine);
  if (hasNames || presets.length === 0 || presets.some((one) => fits.includes(one))) return;
  const options = (names: readonly string[]): readonly string[] => names.map((one) => `--preset ${one}`);
  throw unfit(options(presets).join(' '), engine, options(fits));
}

const fitting = (
  table: Readonly<Record<string, readonly DatabaseEngine[]>>,
  engine: DatabaseEngine,
): readonly string[] => Object.keys(table).filter((one) => table[one]?.includes(engine) === true);

function unfit(what: string, engine: DatabaseEngine, others: readonly string[]): QuorateError {
  return new QuorateError('usage', `${what} does not apply to this role's database, which is ${ENGINE_NAMES[engine]}`, {
    hint: `Omit the option, or use one of ${others.join(', ')}.`,
  });
}
