import { type DatabaseSession, type DatabaseEngine, createIdentifierQuoter } from '../drivers/driver-interface.ts';
import { escapeRegExp } from '../../core/escape-regexp.ts';
import {
  errorFinding,
  type Finding,
  okFinding,
  warningFinding,
  createCheckIdForObject,
} from '../../core/diagnostic-finding.ts';
import { formatCount } from '../../core/text-layout.ts';
import type { DatabaseConnectionConfig } from '../connection.ts';
import { listMysqlDefiners } from '../mysql-accounts.ts';
import type { DatabaseLeaseSummary } from '../lease.ts';
import { dropMongodbUser, listMongodbUsers } from './mongodb.ts';
import { dropRedisUser, buildRedisUsernamePattern, listRedisUsers } from './redis.ts';

/**
 * The pattern of a connection's user names. A match was created by this connection, or by another with the same
 * template.
 */
export interface UsernamePattern {
  /** Has a group `time`: the user's creation time, in seconds since 1970. */
  readonly regexp: RegExp;
}

/** Returns the pattern of a connection's user names, or undefined if they cannot be recognised or lack a timestamp. */
export function getConnectionUsernamePattern(
  { usernameTemplate, allowedRoles }: Pick<DatabaseConnectionConfig, 'usernameTemplate' | 'allowedRoles'>,
  engine: DatabaseEngine,
): UsernamePattern | undefined {
  return engine === 'redis' ? buildRedisUsernamePattern(allowedRoles) : parseUsernameTemplate(usernameTemplate, engine);
}

/**
 * The plugins' default username templates (OpenBao 2.7.2). MySQL's is truncated to 32 characters, which removes the
 * timestamp.
 */
const DEFAULT_USERNAME_TEMPLATES: Readonly<Record<Exclude<DatabaseEngine, 'redis'>, string | undefined>> = {
  postgresql: '{{printf "v-%s-%s-%s-%s" (.DisplayName | truncate 8) (.RoleName | truncate 8) (random 20) (unix_time)}}',
  mysql: undefined,
  // From Vault 1.14.0, whose template also replaces dots with hyphens.
  mongodb: '{{printf "v-%s-%s-%s-%s" (.DisplayName | truncate 15) (.RoleName | truncate 15) (random 20) (unix_time)}}',
};

/** Converts a username template to a pattern. Returns undefined if it has no timestamp or unsupported syntax. */
export function parseUsernameTemplate(
  template: string | undefined,
  engine: keyof typeof DEFAULT_USERNAME_TEMPLATES,
): UsernamePattern | undefined {
  const text = template ?? DEFAULT_USERNAME_TEMPLATES[engine];
  const [, format, rest] =
    /^\s*\{\{-?\s*printf "([^"\\]*)"((?:\s+(?:"[^"\\]*"|\([^()]*\)))*)\s*-?\}\}\s*$/.exec(text ?? '') ?? [];
  if (format === undefined || rest === undefined) return undefined;
  const values = [...rest.matchAll(/"([^"\\]*)"|\(([^()]*)\)/g)].map(([, literal, call]) =>
    literal === undefined ? templateCallToPattern(call ?? '') : escapeRegExp(literal),
  );
  const parts = format.split('%s');
  if (parts.length !== values.length + 1 || parts.some((part) => part.includes('%'))) return undefined;
  let source = escapeRegExp(parts[0] ?? '');
  for (const [index, value] of values.entries()) {
    if (value === undefined) return undefined;
    source += value + escapeRegExp(parts[index + 1] ?? '');
  }
  // Exactly one timestamp is needed: without it a user's age is unknown, and a repeated group name is a syntax error.
  return source.split('(?<time>').length === 2 ? { regexp: new RegExp(`^${source}$`) } : undefined;
}

/** Converts one template expression to a regular expression, or returns undefined if it is unsupported. */
function templateCallToPattern(call: string): string | undefined {
  const [first = '', ...filters] = call.split('|').map((one) => one.trim().replaceAll(/\s+/g, ' '));
  if (first === 'unix_time' && filters.length === 0) return '(?<time>[0-9]{9,11})';
  const [, count] = /^random ([0-9]{1,2})$/.exec(first) ?? [];
  if (count !== undefined && filters.every((one) => one === 'lowercase' || one === 'uppercase')) {
    return `[A-Za-z0-9]{${count}}`;
  }
  const [, maxLength] = /^truncate ([0-9]{1,2})$/.exec(filters[0] ?? '') ?? [];
  if ((first === '.RoleName' || first === '.DisplayName') && filters.length <= 1) {
    return filters.length === 0 ? '.{0,63}' : maxLength === undefined ? undefined : `.{0,${maxLength}}`;
  }
  return undefined;
}

/** A database user whose name matches a connection's username pattern. */
export interface DynamicDatabaseUser {
  readonly name: string;
  /** The creation time, in seconds since 1970. */
  readonly createdAtSeconds: number;
  readonly hasSession: boolean;
  readonly canLogIn: boolean;
}

/**
 * Lists the users that match the pattern.
 * @throws QuorateError `database-denied` if the session may not list users.
 */
export async function findDynamicUsers(
  session: DatabaseSession,
  engine: DatabaseEngine,
  { regexp }: UsernamePattern,
): Promise<readonly DynamicDatabaseUser[]> {
  const rows =
    engine === 'redis'
      ? await listRedisUsers(session)
      : engine === 'mongodb'
        ? await listMongodbUsers(session)
        : await session.query(
            engine === 'postgresql'
              ? `SELECT rolname AS name, rolcanlogin AND (rolvaliduntil IS NULL OR rolvaliduntil > now()) AS opens,
           EXISTS (SELECT FROM pg_stat_activity WHERE usename = rolname) AS busy FROM pg_roles`
              : `SELECT user AS name, host AS at, 1 AS opens,
           user IN (SELECT user FROM information_schema.processlist) AS busy FROM mysql.user`,
          );
  const definers = engine === 'mysql' ? await listMysqlDefiners(session) : new Set<string>();
  const users: DynamicDatabaseUser[] = [];
  for (const row of rows) {
    const [name, host] = [String(row['name']), String(row['at'])];
    const timestamp = regexp.exec(name)?.groups?.['time'];
    if (timestamp === undefined || users.some((one) => one.name === name)) continue;
    const locked = engine === 'mysql' && (await isLocked(session, name, host));
    // A locked definer is kept on purpose: its objects would fail without it.
    if (locked && definers.has(`${name}@${host}`)) continue;
    users.push({
      name,
      createdAtSeconds: Number(timestamp),
      hasSession: isSqlTrue(row['busy']),
      canLogIn: isSqlTrue(row['opens']) && !locked,
    });
  }
  return users;
}

async function isLocked(session: DatabaseSession, name: string, host: string): Promise<boolean> {
  const quote = createIdentifierQuoter('mysql');
  const [row] = await session.query(`SHOW CREATE USER ${quote(name)}@${quote(host)}`);
  return /\bACCOUNT LOCK\b/.test(String(Object.values(row ?? {})[0]));
}

const isSqlTrue = (value: unknown): boolean => value === true || Number(value) === 1;

/**
 * Newer users are not reported as orphans, because a credential being created has no lease yet. The name's timestamp and the lease's
 * issue time both come from Vault.
 */
const MIN_ORPHAN_AGE_SECONDS = 120;
/**
 * The window in seconds for matching a lease to a user. A lease is issued just after its SQL starts, and the active
 * nodes' clocks may differ.
 */
const [LEASE_BEFORE_USER_SECONDS, LEASE_AFTER_USER_SECONDS] = [5, 60];

const mayBeLeaseOf = (createdAtSeconds: number, issuedAtSeconds: number): boolean =>
  issuedAtSeconds >= createdAtSeconds - LEASE_BEFORE_USER_SECONDS &&
  issuedAtSeconds <= createdAtSeconds + LEASE_AFTER_USER_SECONDS;

/**
 * Returns the users for which no lease was issued around the timestamp in their name. It may miss an orphan created in
 * the same minute as a leased user, but never returns a user that has a lease.
 * @param now seconds since 1970.
 */
export function filterOrphanedUsers(
  users: readonly DynamicDatabaseUser[],
  leases: readonly Pick<DatabaseLeaseSummary, 'issued'>[],
  now: number,
): readonly DynamicDatabaseUser[] {
  const issued = leases.map((one) => Date.parse(one.issued) / 1000);
  return users.filter(
    ({ createdAtSeconds }) =>
      now - createdAtSeconds > MIN_ORPHAN_AGE_SECONDS && !issued.some((at) => mayBeLeaseOf(createdAtSeconds, at)),
  );
}

/** Users that were created close together, and for which there are too few leases. */
interface LeaseShortage {
  readonly users: readonly DynamicDatabaseUser[];
  readonly missing: number;
}

/**
 * Gives each user a separate lease, oldest first, and returns the groups in which the leases run out. A lease does not
 * name its user, so any user of a group may be the one without a lease.
 */
export function findLeaseShortages(
  users: readonly DynamicDatabaseUser[],
  leases: readonly Pick<DatabaseLeaseSummary, 'issued'>[],
): readonly LeaseShortage[] {
  const unused = leases
    .map((one) => Date.parse(one.issued) / 1000)
    .filter(Number.isFinite)
    .toSorted((a, b) => a - b);
  const groups: { users: DynamicDatabaseUser[]; missing: number }[] = [];
  let lastUsed = -Infinity;
  for (const user of users.toSorted((a, b) => a.createdAtSeconds - b.createdAtSeconds)) {
    // A user that could have had an earlier user's lease competes with that user.
    if (!mayBeLeaseOf(user.createdAtSeconds, lastUsed)) groups.push({ users: [], missing: 0 });
    const index = unused.findIndex((at) => mayBeLeaseOf(user.createdAtSeconds, at));
    lastUsed = unused.splice(0, index + 1).at(-1) ?? lastUsed;
    const group = groups.at(-1);
    group?.users.push(user);
    if (group !== undefined && index < 0) group.missing += 1;
  }
  return groups.filter(({ missing }) => missing > 0);
}

const MAX_NAMED_USERS = 20;

/** Reports the users without a lease, and the users whose lease is uncertain. */
export function reportUserLeases(
  {
    users,
    orphans,
    shortages,
  }: {
    readonly users: readonly DynamicDatabaseUser[];
    readonly orphans: readonly DynamicDatabaseUser[];
    readonly shortages: readonly LeaseShortage[];
  },
  { name }: Pick<DatabaseConnectionConfig, 'name'>,
): readonly Finding[] {
  if (orphans.length + shortages.length > 0) return [...reportOrphanedUsers(orphans), ...shortages.map(reportShortage)];
  const text =
    users.length === 0
      ? `no other database user has a name like those of the connection ${name}`
      : `${formatCount(users.length, 'database user', 'database users')} of the connection ${name}: each matches a separate lease by its creation time`;
  return [okFinding('user', text)];
}

function reportShortage({ users, missing }: LeaseShortage): Finding {
  const [only] = users;
  if (only !== undefined && users.length === 1) {
    return warningFinding(
      createCheckIdForObject('user', only.name),
      'no lease was found for the user; its credential may have been issued or revoked during this check',
      `Run quorate db doctor again in ${MIN_ORPHAN_AGE_SECONDS / 60} minutes. If the user is reported again, it has no lease: drop it.`,
    );
  }
  const names = users.slice(0, MAX_NAMED_USERS).map((one) => one.name);
  const rest = users.length > names.length ? `, and ${users.length - names.length} more` : '';
  return warningFinding(
    'user',
    `no lease was found for ${missing} of these ${users.length} users, which were created too close together to tell which: ${names.join(', ')}${rest}`,
    'Run quorate db doctor again after the leases of that time have expired or were revoked. A user that remains has no lease.',
  );
}

function reportOrphanedUsers(orphans: readonly DynamicDatabaseUser[]): readonly Finding[] {
  return orphans.map((user) => {
    const checkId = createCheckIdForObject('user', user.name);
    const createdAt = new Date(user.createdAtSeconds * 1000).toISOString();
    const state = user.hasSession ? ', and has an open session' : user.canLogIn ? '' : ', and can no longer log in';
    const text = `the user has no lease on this server; it was created ${createdAt}${state}`;
    const fix =
      'Check that the user was not created by another Vault server with the same connection name. To drop the user, run quorate db doctor --admin NAME in a terminal.';
    return user.canLogIn ? errorFinding(checkId, text, fix) : warningFinding(checkId, text, fix);
  });
}

/**
 * Drops a user and its grants. Returns `owner`, and keeps the user, if it owns or defines any object.
 * @throws QuorateError `database-denied`, `database-failed` (objects or grants still depend on the user).
 */
export async function dropDatabaseUser(
  session: DatabaseSession,
  engine: DatabaseEngine,
  name: string,
): Promise<'dropped' | 'owner'> {
  if (engine === 'redis') return dropRedisUser(session, name);
  if (engine === 'mongodb') return dropMongodbUser(session, name);
  if (engine === 'mysql') {
    const hosts = await session.query('SELECT host AS at FROM mysql.user WHERE user = ?', [name]);
    const definers = await listMysqlDefiners(session);
    if (hosts.some((row) => definers.has(`${name}@${String(row['at'])}`))) return 'owner';
    for (const row of hosts) await session.query('DROP USER ?@?', [name, String(row['at'])]);
    return 'dropped';
  }
  const [owns] = await session.query(
    `SELECT EXISTS (SELECT FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND deptype = 'o'
       AND refobjid = (SELECT oid FROM pg_roles WHERE rolname = $1)) AS anything`,
    [name],
  );
  if (isSqlTrue(owns?.['anything'])) return 'owner';
  const quoted = createIdentifierQuoter('postgresql')(name);
  await session.query(`DROP OWNED BY ${quoted}`);
  await session.query(`DROP ROLE ${quoted}`);
  return 'dropped';
}
