/** SQLSTATEs of faults that may pass: connection, rollback, resources, intervention, system, internal; a standby. */
const TRANSIENT_SQLSTATES = /^(?:08|40|53|55|57|58|XX|25006)/;

/**
 * Numbers of MariaDB's and MySQL's that may pass: too many connections, shutting down, lock timeouts, deadlocks,
 * interrupted statements, sessions that ended by themselves, lost connections, read-only for a while.
 */
const TRANSIENT_MYSQL_ERRORS = new Set([
  1040, 1053, 1094, 1129, 1152, 1158, 1159, 1160, 1161, 1205, 1213, 1290, 1317, 1836, 1969, 3024,
]);

/** MongoDB's words: its account may not do that. */
const NOT_ALLOWED = /\bnot authorized on \S+ to execute command\b/;

/**
 * Whether a server's words say that the database answered, and will answer the same again: `(SQLSTATE 2BP01)` of
 * PostgreSQL, `Error 1396 (HY000)` of MariaDB and MySQL, as the servers' drivers write them.
 */
export function isPermanentDatabaseError(text: string): boolean {
  if (NOT_ALLOWED.test(text)) return true;
  const state = /\(SQLSTATE ([0-9A-Z]{5})\)/.exec(text)?.[1];
  if (state !== undefined) return !TRANSIENT_SQLSTATES.test(state);
  const number = /\bError (\d{4})\b(?: \([0-9A-Z]{5}\))?:/.exec(text)?.[1];
  return number !== undefined && !TRANSIENT_MYSQL_ERRORS.has(Number(number));
}

/**
 * Whether the database refuses the account that the server logs in with: PostgreSQL's class 28, and what the others call
 * access denied, as the server passes them on.
 */
export function isDatabaseAuthFailure({ errors }: { readonly errors: readonly string[] }): boolean {
  return errors.some((line) =>
    /SQLSTATE 28|password authentication failed|Error (?:1045|1698|3118|4151)\b|WRONGPASS|unable to authenticate using mechanism/i.test(
      line,
    ),
  );
}
