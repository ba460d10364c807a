import { QuorateError } from '../../core/errors.ts';
import { listDatabaseHosts, formatDatabasePorts } from '../database-address.ts';
import {
  unrepresentableValueError,
  type CredentialFields,
  type EnvVariableToFieldMap,
  toMysqlSslMode,
  buildDatabaseUrl,
  buildCredentialVariables,
} from './credential-fields.ts';

/** The output formats for a credential, besides JSON and YAML. */
export type CredentialTextFormat = 'env' | 'url' | 'pgpass' | 'my.cnf' | 'github' | 'gitlab' | 'dotenv' | 'pg-service';

/**
 * Renders a credential in the given format, with a trailing newline.
 * @throws QuorateError `usage` if the format cannot represent a value. Values are never omitted or altered.
 */
export function renderCredentialText(
  format: CredentialTextFormat,
  fields: CredentialFields,
  mapping: EnvVariableToFieldMap,
): string {
  switch (format) {
    case 'env':
      return joinLines(
        [...buildCredentialVariables(fields, mapping)].map(([name, value]) => `export ${name}=${shellQuote(value)}`),
      );
    case 'dotenv':
      return joinLines(
        [...buildCredentialVariables(fields, mapping)].map(([name, value]) => `${name}=${dotenvQuote(value)}`),
      );
    case 'gitlab':
      return joinLines(
        [...buildCredentialVariables(fields, mapping)].map(([name, value]) => `${name}=${gitlabValue(value)}`),
      );
    case 'github':
      return [...buildCredentialVariables(fields, mapping)].map(([name, value]) => githubBlock(name, value)).join('');
    case 'url':
      return joinLines([buildDatabaseUrl(fields, requireTarget(fields))]);
    case 'pgpass':
      return joinLines(pgpass(fields));
    case 'my.cnf':
      return myCnf(fields);
    case 'pg-service':
      return pgService(fields);
  }
}

const joinLines = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('');

function requireTarget({ target }: CredentialFields): NonNullable<CredentialFields['target']> {
  if (target !== undefined) return target;
  throw new QuorateError('database-target-unknown', "the database's address is unknown", {
    hint: 'Pass the address without credentials: --target postgresql://db.example:5432/app?sslmode=verify-full (or mysql://...)',
  });
}

/** Quotes a value for POSIX shells, where every character in single quotes is literal except the single quote. */
function shellQuote(value: string): string {
  return `'${value.replaceAll("'", "'\\''")}'`;
}

/**
 * Quotes a value for the dotenv parsers of Node, npm, Ruby, Python and Compose. They agree only on quoted text that
 * needs no escapes, and differ on a backslash before a quote or another backslash.
 */
function dotenvQuote(value: string): string {
  if (/\r/.test(value)) throw unrepresentableValueError('a dotenv file', 'a carriage return');
  if (/\\[\\']/.test(value) || value.endsWith('\\'))
    throw unrepresentableValueError('a dotenv file', 'an ambiguous backslash');
  if (!value.includes("'")) return `'${value}'`;
  // Most parsers interpret $ and \ in double quotes.
  if (!/["\\$`]/.test(value)) return `"${value}"`;
  throw unrepresentableValueError('a dotenv file', 'a mix of single quotes and special characters');
}

/** Validates a value for a GitLab dotenv report, which has no quoting, trims whitespace, and allows only one line. */
function gitlabValue(value: string): string {
  if (/[\r\n]/.test(value)) throw unrepresentableValueError("GitLab's dotenv report", 'a newline');
  if (value.trim() !== value)
    throw unrepresentableValueError("GitLab's dotenv report", 'leading or trailing whitespace');
  if (/^(["'])[\s\S]*\1$/.test(value))
    throw unrepresentableValueError("GitLab's dotenv report", 'a value enclosed in quotes');
  return value;
}

/** Renders `NAME<<MARK`, the value and `MARK`, for the GITHUB_ENV and GITHUB_OUTPUT files. */
function githubBlock(name: string, value: string): string {
  // The runner also treats a lone carriage return as a line ending.
  if (value.includes('\r')) throw unrepresentableValueError("GitHub's environment file", 'a carriage return');
  let delimiter = 'QUORATE';
  while (value.split('\n').includes(delimiter)) delimiter += '_';
  return `${name}<<${delimiter}\n${value}\n${delimiter}\n`;
}

/**
 * Renders pgpass lines: https://www.postgresql.org/docs/current/libpq-pgpass.html. A socket also gets a `localhost`
 * line, because libpq looks up its default socket folder, which depends on its build, under that name.
 */
function pgpass(fields: CredentialFields): readonly string[] {
  const target = requireTarget(fields);
  const { database } = target;
  const endpoints = listDatabaseHosts(target).flatMap(({ host, port }) =>
    (host.startsWith('/') ? [host, 'localhost'] : [host]).map((name) => [name, port] as const),
  );
  return endpoints.map(([name, port]) => {
    const parts = [name, port.toString(), database === '' ? '*' : database, fields.username, fields.password];
    if (parts.some((part) => /[\r\n\0]/.test(part))) throw unrepresentableValueError('a pgpass file', 'a newline');
    return parts.map((part) => part.replaceAll(/[\\:]/g, '\\$&')).join(':');
  });
}

/** Renders a section of a connection service file. libpq reads each line literally, except for trailing whitespace. */
function pgService(fields: CredentialFields): string {
  const target = requireTarget(fields);
  const { username: user, password } = fields;
  const entries = {
    host: target.host,
    port: formatDatabasePorts(target),
    dbname: target.database,
    user,
    password,
    sslmode: target.tls,
    sslrootcert: target.caFile,
    target_session_attrs: target.sessions,
  };
  const present = Object.entries(entries).filter(([, value]) => value !== undefined && value !== '');
  for (const [, value] of present) {
    if (/[\r\n\0]/.test(value ?? '')) throw unrepresentableValueError('a service file', 'a newline');
    if (/\s$/.test(value ?? '')) throw unrepresentableValueError('a service file', 'trailing whitespace');
    if (Buffer.byteLength(value ?? '') > 900)
      throw unrepresentableValueError('a service file', 'a value over 900 bytes');
  }
  return joinLines(['[quorate]', ...present.map(([key, value]) => `${key}=${value ?? ''}`)]);
}

/** Renders an option file for MySQL and MariaDB clients, and for drivers that read one. */
function myCnf(fields: CredentialFields): string {
  const { target, username, password } = fields;
  const addressLines: readonly string[] =
    target === undefined
      ? []
      : [
          ...(target.host.startsWith('/')
            ? [`socket=${optionQuote(target.host)}`]
            : [`host=${optionQuote(target.host)}`, `port=${target.port}`, 'protocol=tcp']),
          ...tlsOptions(target),
        ];
  return joinLines(['[client]', `user=${optionQuote(username)}`, `password=${optionQuote(password)}`, ...addressLines]);
}

/**
 * Quotes an option file value. In quotes, these escapes apply and # does not start a comment. A value that needs no
 * quotes gets none, because MySQL's Python driver treats them as part of the password.
 */
function optionQuote(value: string): string {
  if (/^[A-Za-z0-9._-]+$/.test(value)) return value;
  if (value.includes('\0')) throw unrepresentableValueError('an option file', 'a NUL');
  const escapes: Readonly<Record<string, string>> = {
    '\n': '\\n',
    '\r': '\\r',
    '\t': '\\t',
    '\b': '\\b',
    '"': '\\"',
    '\\': '\\\\',
  };
  return `"${value.replaceAll(/[\n\r\t\b"\\]/g, (character) => escapes[character] ?? character)}"`;
}

/**
 * Returns the TLS lines of an option file. With `loose-`, MySQL and MariaDB clients ignore each other's options with a
 * warning. MariaDB's library, with which drivers read the file, ignores all `loose-` options, so verification is set in
 * a MariaDB-only group. MariaDB clients verify by default since 11.4, and cannot verify the CA without the host name.
 */
function tlsOptions({ tls, caFile, host }: NonNullable<CredentialFields['target']>): readonly string[] {
  if (host.startsWith('/')) return [];
  if (tls === 'disable') return ['loose-skip-ssl'];
  const verifies = tls === 'verify-full' || tls === 'verify-ca';
  return [
    ...(tls === 'prefer' ? [] : ['loose-ssl']),
    ...(verifies ? [`loose-ssl-mode=${toMysqlSslMode(tls)}`] : []),
    ...(caFile === undefined || tls === 'prefer' ? [] : [`ssl-ca=${optionQuote(caFile)}`]),
    '[client-mariadb]',
    `ssl-verify-server-cert=${verifies ? '1' : '0'}`,
  ];
}
