import type { DatabaseSession } from './drivers/driver-interface.ts';

/**
 * In SQL, the session's own account as `grantee` in information_schema has it: whoever may read everything sees the
 * rights of all there.
 */
export const CURRENT_GRANTEE_SQL = `concat('''', left(current_user(), char_length(current_user())
  - char_length(substring_index(current_user(), '@', -1)) - 1), '''@''', substring_index(current_user(), '@', -1), '''')`;

/** What accounts of MySQL and MariaDB may do everywhere, as far as the session may see it. */
interface Grants {
  /** The name that the session has for the database, without its host. */
  readonly name: string;
  readonly own: ReadonlySet<string>;
  /** Names of accounts with SUPER: one may have several hosts. */
  readonly supers: ReadonlySet<string>;
}

/** A name may have any character in it, @ and quotes too, a host has neither: the last @ parts them. @throws as a query. */
export async function readMysqlGrants(session: DatabaseSession): Promise<Grants> {
  const rows = await session.query(
    'SELECT grantee AS who, privilege_type AS held, CURRENT_USER() AS me FROM information_schema.user_privileges',
  );
  const me = String(rows[0]?.['me']);
  const at = me.lastIndexOf('@');
  const name = me.slice(0, at);
  const grantee = `'${name}'@'${me.slice(at + 1)}'`;
  const held = rows.map((row) => ({ who: String(row['who']), what: String(row['held']) }));
  return {
    name,
    own: new Set(held.filter(({ who }) => who === grantee).map(({ what }) => what)),
    supers: new Set(held.filter(({ what }) => what === 'SUPER').map(({ who }) => who.slice(1, who.lastIndexOf("'@'")))),
  };
}

/**
 * What runs with the rights of its definer in MySQL and MariaDB, and fails once that user is gone: the table of
 * information_schema that lists it, and the column that says in which database it is.
 */
export const MYSQL_DEFINER_OBJECT_TABLES = {
  views: 'table_schema',
  triggers: 'trigger_schema',
  routines: 'routine_schema',
  events: 'event_schema',
} as const;

/** Whether revocation statements look for that before they drop a user, as those of `db setup` do. */
export const revocationSqlPreservesMysqlDefiners = (revocation: readonly string[]): boolean =>
  revocation.some((one) => /\bdefiner\b/i.test(one));

/** Accounts that something names as definer, as `user@host`. @throws as a query does. */
export async function listMysqlDefiners(session: DatabaseSession): Promise<ReadonlySet<string>> {
  const each = Object.keys(MYSQL_DEFINER_OBJECT_TABLES).map(
    (table) => `SELECT definer AS who FROM information_schema.${table}`,
  );
  const rows = await session.query(each.join(' UNION '));
  return new Set(rows.map((row) => String(row['who'])));
}
