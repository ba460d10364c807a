import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';

const PG_LOGIN = ['PGUSER', 'PGPASSWORD', 'PGPASSFILE', 'PGSERVICE', 'PGSERVICEFILE'];
const PG_PLACE = ['PGHOST', 'PGHOSTADDR', 'PGPORT', 'PGDATABASE'];
const MYSQL_PLACE = ['MYSQL_HOST', 'MYSQL_TCP_PORT', 'MYSQL_UNIX_PORT', 'MARIADB_UNIX_PORT'];

/**
 * Variables by which libpq, and the clients of MySQL and MariaDB, would log in as somebody else or elsewhere. What only
 * says whom to trust, how to encrypt, or how a session begins (PGSSLROOTCERT, PGSSLCERT, PGOPTIONS...) is no rival: the
 * login stays the same, and without it a check could be missing. https://www.postgresql.org/docs/current/libpq-envars.html,
 * https://dev.mysql.com/doc/refman/8.4/en/environment-variables.html
 */
const CONFLICTING_VARIABLES: readonly { readonly to: readonly string[]; readonly are: readonly string[] }[] = [
  { to: PG_LOGIN, are: PG_LOGIN },
  // A service says where, too.
  { to: ['PGHOST', 'PGSERVICE'], are: PG_PLACE },
  { to: ['MYSQL_PWD', 'MYSQL_HOME'], are: ['MYSQL_PWD'] },
  { to: ['MYSQL_HOST', 'MYSQL_HOME'], are: MYSQL_PLACE },
  // valkey-cli looks at its own first.
  { to: ['REDISCLI_AUTH'], are: ['VALKEYCLI_AUTH'] },
];

/** libpq takes from these what a URL does not say, and an address wins over the host in it. */
const URL_OVERRIDING_VARIABLES = ['PGHOSTADDR', 'PGSERVICE', 'PGSERVICEFILE'];

/** Lists the caller's variables that would override a database credential's. */
export function listConflictingDatabaseVariables(own: ReadonlyMap<string, string>): readonly string[] {
  const hasUrl = [...own.values()].some((value) => value.startsWith('postgresql://'));
  return [
    ...CONFLICTING_VARIABLES.flatMap(({ to, are }) => (to.some((name) => own.has(name)) ? are : [])),
    ...(hasUrl ? URL_OVERRIDING_VARIABLES : []),
  ];
}

/** Options of MySQL's and MariaDB's clients that say who logs in, where, and whether the server is checked. */
const CONNECTION_OPTIONS = [
  ...['user', 'password', 'password1', 'password2', 'password3', 'default-auth'],
  ...['host', 'port', 'socket', 'protocol', 'pipe', 'ssl', 'ssl-mode', 'ssl-verify-server-cert'],
];

/**
 * The clients read `~/.my.cnf` after the file of a job, and the last one wins (observed on MariaDB 10.11); no variable keeps them from it.
 * @throws QuorateError `environment-hostile` when it says who logs in or where, or cannot be read to see that.
 */
export async function assertNoConflictingMyCnf(
  env: Readonly<Record<string, string | undefined>>,
  cwd: string,
): Promise<void> {
  const home = env['HOME'];
  if (home === undefined || home === '') return;
  const text = await readFile(resolve(cwd, home, '.my.cnf'), 'utf8').catch((error: unknown) => {
    const { code } = error as { readonly code?: unknown };
    if (code === 'ENOENT' || code === 'ENOTDIR') return '';
    throw myCnfConflictError('cannot be read to check for conflicts');
  });
  if (text.split('\n').some(decides)) throw myCnfConflictError('sets user, host or TLS options');
}

function myCnfConflictError(what: string): QuorateError {
  return new QuorateError('environment-hostile', `~/.my.cnf takes precedence over the job's option file, and ${what}`, {
    hint: 'Rename ~/.my.cnf, or run quorate with a different HOME.',
  });
}

/** Whether a line of an option file does. The clients take - and _ alike, and the beginning of a name for the whole. */
function decides(line: string): boolean {
  const text = line.trim();
  if (/^!\s*include/.test(text)) return true;
  if (/^[#;[]/.test(text)) return false;
  const [key = ''] = text.split('=', 1);
  const name = key
    .trim()
    .toLowerCase()
    .replaceAll('_', '-')
    .replace(/^(?:(?:loose|skip|disable|enable)-)+/, '');
  return name !== '' && CONNECTION_OPTIONS.some((option) => option.startsWith(name));
}
