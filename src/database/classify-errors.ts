/**
 * SQLSTATEs of transient errors: connection, rollback, resources, object state, operator intervention, system and
 * internal errors, and a write on a standby.
 */
const TRANSIENT_SQLSTATES = /^(?:08|40|53|55|57|58|XX|25006)/;

/**
 * MariaDB and MySQL codes of transient errors: too many connections, shutdown, lock timeouts, deadlocks, interrupted
 * statements, sessions that have already ended, lost connections, and temporary read-only mode.
 */
const TRANSIENT_MYSQL_ERRORS = new Set([
  1040, 1053, 1094, 1129, 1152, 1158, 1159, 1160, 1161, 1205, 1213, 1290, 1317, 1836, 1969, 3024,
]);

/** MongoDB's error for an account that lacks the privilege for a command. */
const MONGODB_UNAUTHORIZED_PATTERN = /\bnot authorized on \S+ to execute command\b/;

/**
 * Reports whether a Vault error contains a database error that a retry would not fix. Vault's drivers write these as
 * `(SQLSTATE 2BP01)` for PostgreSQL, and `Error 1396 (HY000)` for MariaDB and MySQL.
 */
export function isPermanentDatabaseError(text: string): boolean {
  if (MONGODB_UNAUTHORIZED_PATTERN.test(text)) return true;
  const sqlState = /\(SQLSTATE ([0-9A-Z]{5})\)/.exec(text)?.[1];
  if (sqlState !== undefined) return !TRANSIENT_SQLSTATES.test(sqlState);
  const errorCode = /\bError (\d{4})\b(?: \([0-9A-Z]{5}\))?:/.exec(text)?.[1];
  return errorCode !== undefined && !TRANSIENT_MYSQL_ERRORS.has(Number(errorCode));
}

/**
 * Reports whether the database rejected the account that Vault logs in with: SQLSTATE class 28 in PostgreSQL, or
 * another database's access-denied error as Vault relays it.
 */
export function isDatabaseAuthFailure({ errors }: { readonly errors: readonly string[] }): boolean {
  return errors.some((line) =>
    /SQLSTATE 28|password authentication failed|Error (?:1045|1698|3118|4151)\b|WRONGPASS|unable to authenticate using mechanism/i.test(
      line,
    ),
  );
}
