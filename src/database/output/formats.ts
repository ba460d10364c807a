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

/** How a credential can be written, besides JSON and YAML. */
export type CredentialTextFormat = 'env' | 'url' | 'pgpass' | 'my.cnf' | 'github' | 'gitlab' | 'dotenv' | 'pg-service';

/**
 * The text of a credential in a format that a program reads, ending with a newline.
 * @throws QuorateError `usage` when the format cannot express it: nothing is left out, and nothing replaced.
 */
export function renderCredentialText(
  format: CredentialTextFormat,
  fields: CredentialFields,
  mapping: EnvVariableToFieldMap,
): string {
  switch (format) {
    case 'env':
      return lines(
        [...buildCredentialVariables(fields, mapping)].map(([name, value]) => `export ${name}=${shellQuote(value)}`),
      );
    case 'dotenv':
      return lines(
        [...buildCredentialVariables(fields, mapping)].map(([name, value]) => `${name}=${dotenvQuote(value)}`),
      );
    case 'gitlab':
      return lines(
        [...buildCredentialVariables(fields, mapping)].map(([name, value]) => `${name}=${gitlabValue(value)}`),
      );
    case 'github':
      return [...buildCredentialVariables(fields, mapping)].map(([name, value]) => githubBlock(name, value)).join('');
    case 'url':
      return lines([buildDatabaseUrl(fields, known(fields))]);
    case 'pgpass':
      return lines(pgpass(fields));
    case 'my.cnf':
      return myCnf(fields);
    case 'pg-service':
      return pgService(fields);
  }
}

const lines = (all: readonly string[]): string => all.map((line) => `${line}\n`).join('');

function known({ target }: CredentialFields): NonNullable<CredentialFields['target']> {
  if (target !== undefined) return target;
  throw new QuorateError('database-target-unknown', "the database's address is unknown", {
    hint: 'Pass the address without credentials: --target postgresql://db.example:5432/app?sslmode=verify-full (or mysql://...)',
  });
}

/** For POSIX shells: between single quotes everything is itself but a single quote. */
function shellQuote(value: string): string {
  return `'${value.replaceAll("'", "'\\''")}'`;
}

/**
 * For the dotenv readers of Node, npm, Ruby, Python and Compose, which agree on little: a quoted text that needs no
 * escape is read alike by all. A backslash before a quote or another one is not.
 */
function dotenvQuote(value: string): string {
  if (/\r/.test(value)) throw unrepresentableValueError('a dotenv file', 'a carriage return');
  if (/\\[\\']/.test(value) || value.endsWith('\\'))
    throw unrepresentableValueError('a dotenv file', 'an ambiguous backslash');
  if (!value.includes("'")) return `'${value}'`;
  // Between double quotes $ and \ mean something to most.
  if (!/["\\$`]/.test(value)) return `"${value}"`;
  throw unrepresentableValueError('a dotenv file', 'a mix of single quotes and special characters');
}

/** GitLab's dotenv reports: no quoting, blanks at the ends are cut, one line. */
function gitlabValue(value: string): string {
  if (/[\r\n]/.test(value)) throw unrepresentableValueError("GitLab's dotenv report", 'a newline');
  if (value.trim() !== value) throw unrepresentableValueError("GitLab's dotenv report", 'trailing whitespace');
  if (/^(["'])[\s\S]*\1$/.test(value))
    throw unrepresentableValueError("GitLab's dotenv report", 'a value enclosed in quotes');
  return value;
}

/** `NAME<<MARK`, the value, `MARK`: for the files that GITHUB_ENV and GITHUB_OUTPUT name. */
function githubBlock(name: string, value: string): string {
  // The runner ends lines at a lone carriage return too.
  if (value.includes('\r')) throw unrepresentableValueError("GitHub's environment file", 'a carriage return');
  let mark = 'QUORATE';
  while (value.split('\n').includes(mark)) mark += '_';
  return `${name}<<${mark}\n${value}\n${mark}\n`;
}

/**
 * https://www.postgresql.org/docs/current/libpq-pgpass.html. libpq looks up its own default socket folder, and which that
 * is depends on how it was built, as `localhost`.
 */
function pgpass(fields: CredentialFields): readonly string[] {
  const target = known(fields);
  const { database } = target;
  const places = listDatabaseHosts(target).flatMap(({ host, port }) =>
    (host.startsWith('/') ? [host, 'localhost'] : [host]).map((name) => [name, port] as const),
  );
  return places.map(([name, port]) => {
    const parts = [name, port.toString(), database === '' ? '*' : database, fields.username, fields.password];
    if (parts.some((part) => /[\r\n\0]/.test(part))) throw unrepresentableValueError('a pgpass file', 'a newline');
    return parts.map((part) => part.replaceAll(/[\\:]/g, '\\$&')).join(':');
  });
}

/** A section of a connection service file; libpq takes a line as it is, but for blanks at its end. */
function pgService(fields: CredentialFields): string {
  const target = known(fields);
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
  return lines(['[quorate]', ...present.map(([key, value]) => `${key}=${value ?? ''}`)]);
}

/** An option file of MySQL's and MariaDB's clients, and of drivers that read such a file. */
function myCnf(fields: CredentialFields): string {
  const { target, username, password } = fields;
  const place: readonly string[] =
    target === undefined
      ? []
      : [
          ...(target.host.startsWith('/')
            ? [`socket=${optionQuote(target.host)}`]
            : [`host=${optionQuote(target.host)}`, `port=${target.port}`, 'protocol=tcp']),
          ...tlsOptions(target),
        ];
  return lines(['[client]', `user=${optionQuote(username)}`, `password=${optionQuote(password)}`, ...place]);
}

/**
 * A value of an option file; quoted ones know these escapes, and no # begins a comment in them. One that needs no quotes
 * has none: MySQL's driver for Python takes those of a password for a part of it.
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
 * `loose-` lets MySQL's and MariaDB's clients pass over each other's words with a warning. MariaDB's library, by which
 * drivers read the file, passes over whatever begins so: what checks the server stands in a group that is MariaDB's alone.
 * Its clients check from 11.4 on unless they are told not to, and have no word for a check without the name.
 */
function tlsOptions({ tls, caFile, host }: NonNullable<CredentialFields['target']>): readonly string[] {
  if (host.startsWith('/')) return [];
  if (tls === 'disable') return ['loose-skip-ssl'];
  const checks = tls === 'verify-full' || tls === 'verify-ca';
  return [
    ...(tls === 'prefer' ? [] : ['loose-ssl']),
    ...(checks ? [`loose-ssl-mode=${toMysqlSslMode(tls)}`] : []),
    ...(caFile === undefined || tls === 'prefer' ? [] : [`ssl-ca=${optionQuote(caFile)}`]),
    '[client-mariadb]',
    `ssl-verify-server-cert=${checks ? '1' : '0'}`,
  ];
}
