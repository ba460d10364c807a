import type { DatabaseSession } from './drivers/driver-interface.ts';

/**
 * A SQL expression for the session's account, in the format of information_schema's `grantee` column. Queries filter by
 * it, because a user who may read everything sees all accounts' privileges there.
 */
export const CURRENT_GRANTEE_SQL = `concat('''', left(current_user(), char_length(current_user())
  - char_length(substring_index(current_user(), '@', -1)) - 1), '''@''', substring_index(current_user(), '@', -1), '''')`;

/** The global privileges of MySQL and MariaDB accounts, as far as the session may see them. */
interface Grants {
  /** The session's user name, without its host. */
  readonly name: string;
  readonly own: ReadonlySet<string>;
  /** The user names that have SUPER. One name may have accounts for several hosts. */
  readonly supers: ReadonlySet<string>;
}

/**
 * Reads the global privileges. An account is split at its last @: a user name may contain @ and quotes, but a host
 * cannot.
 * @throws as `DatabaseSession.query`.
 */
export async function readMysqlGrants(session: DatabaseSession): Promise<Grants> {
  const rows = await session.query(
    'SELECT grantee AS who, privilege_type AS held, CURRENT_USER() AS me FROM information_schema.user_privileges',
  );
  const currentUser = String(rows[0]?.['me']);
  const separatorIndex = currentUser.lastIndexOf('@');
  const name = currentUser.slice(0, separatorIndex);
  const grantee = `'${name}'@'${currentUser.slice(separatorIndex + 1)}'`;
  const grants = rows.map((row) => ({ who: String(row['who']), what: String(row['held']) }));
  return {
    name,
    own: new Set(grants.filter(({ who }) => who === grantee).map(({ what }) => what)),
    supers: new Set(
      grants.filter(({ what }) => what === 'SUPER').map(({ who }) => who.slice(1, who.lastIndexOf("'@'"))),
    ),
  };
}

/**
 * The information_schema tables of objects that run with their definer's privileges, and fail once the definer is
 * dropped (MySQL and MariaDB). Each maps to the column that holds the object's database.
 */
export const MYSQL_DEFINER_OBJECT_TABLES = {
  views: 'table_schema',
  triggers: 'trigger_schema',
  routines: 'routine_schema',
  events: 'event_schema',
} as const;

/** Reports whether revocation statements check for definers before dropping a user, as those of `db setup` do. */
export const keepsDefinersOnRevoke = (revocation: readonly string[]): boolean =>
  revocation.some((one) => /\bdefiner\b/i.test(one));

/**
 * Lists the accounts that are the definer of an object, as `user@host`.
 * @throws as `DatabaseSession.query`.
 */
export async function listMysqlDefiners(session: DatabaseSession): Promise<ReadonlySet<string>> {
  const queries = Object.keys(MYSQL_DEFINER_OBJECT_TABLES).map(
    (table) => `SELECT definer AS who FROM information_schema.${table}`,
  );
  const rows = await session.query(queries.join(' UNION '));
  return new Set(rows.map((row) => String(row['who'])));
}
