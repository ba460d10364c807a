import { randomBytes } from 'node:crypto';
import type { DatabaseSession, DatabaseRow } from '../drivers/driver-interface.ts';
import { isQuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding } from '../../core/diagnostic-finding.ts';
import { matchingPrivilegesFinding, type DatabaseRoleTemplateName, noExpectedPrivilegesWarning } from './privileges.ts';

/** The probed privileges of a Redis or Valkey credential. */
interface RedisPrivileges {
  readonly reads: boolean;
  readonly writes: boolean;
  /** Administrative privileges that no job should have. */
  readonly powers: readonly string[];
}

/**
 * Probes a credential's privileges in its session, without changing anything: the key that is read and conditionally
 * set does not exist, and swapping a database with itself has no effect. SWAPDB represents all commands that empty or
 * replace databases.
 */
async function probeRedisPrivileges(session: DatabaseSession): Promise<RedisPrivileges> {
  const key = `quorate-doctor-${randomBytes(6).toString('hex')}`;
  const adminProbes: Readonly<Record<string, readonly [string, ...string[]]>> = {
    'the @dangerous commands, such as FLUSHALL': ['SWAPDB', '0', '0'],
    "the database's configuration": ['CONFIG GET', 'port'],
    "the database's users": ['ACL USERS'],
  };
  const granted: string[] = [];
  for (const [privilege, [command, ...values]] of Object.entries(adminProbes)) {
    if (await mayRun(session, command, values)) granted.push(privilege);
  }
  return {
    reads: await mayRun(session, 'GET', [key]),
    writes: await mayRun(session, 'SET', [key, '', 'XX']),
    powers: granted,
  };
}

/**
 * Reports whether the user may run a command, whatever its key permissions. The database checks those afterwards, and
 * reports them with a different error text (Redis 7.0, Valkey 9.1).
 */
async function mayRun(session: DatabaseSession, command: string, values: readonly string[]): Promise<boolean> {
  try {
    await session.query(command, values);
    return true;
  } catch (error) {
    if (isQuorateError(error, 'database-failed')) return true;
    if (isQuorateError(error, 'database-denied')) return false;
    throw error;
  }
}

/** Compares a role's probed privileges with those expected of it. */
export async function checkRedisPrivileges(
  session: DatabaseSession,
  expectation: DatabaseRoleTemplateName | undefined,
): Promise<readonly Finding[]> {
  const { reads, writes, powers } = await probeRedisPrivileges(session);
  const findings: Finding[] = powers.map((privilege) =>
    errorFinding(
      'power',
      `the role has access to ${privilege}, which an application should not have`,
      `${FIX_PREFIX} append -@admin and -@dangerous.`,
    ),
  );
  const summary = `${reads ? 'reads' : 'does not read'} and ${writes ? 'writes' : 'does not write'} keys`;
  if (expectation === undefined) return [...findings, noExpectedPrivilegesWarning(summary)];
  if (!reads)
    findings.push(errorFinding('read', 'the role should be able to read, but cannot', `${FIX_PREFIX} add +@read.`));
  if (expectation === 'read-only' && writes) {
    findings.push(
      errorFinding('write', 'the role should be read-only, but can write', `${FIX_PREFIX} remove +@write.`),
    );
  }
  if (expectation !== 'read-only' && !writes) {
    findings.push(errorFinding('write', 'the role should be able to write, but cannot', `${FIX_PREFIX} add +@write.`));
  }
  return findings.length > 0 ? findings : [matchingPrivilegesFinding(expectation, summary)];
}

const FIX_PREFIX = 'Check the ACL rules in the creation statement:';

/**
 * Returns the pattern of the plugins' upper-case user names: V, the token's display name, the role, 20 random
 * characters and a timestamp (OpenBao 2.7.2, Vault 1.14.0). Only the role distinguishes one connection's users from
 * another's.
 */
export function buildRedisUsernamePattern(roles: readonly string[]): { readonly regexp: RegExp } | undefined {
  if (roles.length === 0 || roles.some((role) => !/^[\w.-]+$/.test(role))) return undefined;
  const names = roles.map((role) => role.toUpperCase().replaceAll('.', '\\.')).join('|');
  return { regexp: new RegExp(`^V_.*_(?:${names})_[A-Z0-9]{20}_(?<time>[0-9]{9,11})$`) };
}

/**
 * Lists the ACL users.
 * @throws QuorateError `database-denied` if the session may not list them.
 */
export async function listRedisUsers(session: DatabaseSession): Promise<readonly DatabaseRow[]> {
  const [users] = await session.query('ACL LIST');
  const [clients] = await session.query('CLIENT LIST');
  const usersWithSessions = new Set([...String(clients?.['reply']).matchAll(/ user=(\S+)/g)].map(([, name]) => name));
  const lines = Array.isArray(users?.['reply']) ? users['reply'].map(String) : [];
  return lines.map((line) => {
    const [, name = '', state] = line.split(' ');
    return { name, opens: state === 'on', busy: usersWithSessions.has(name) };
  });
}

/** Deletes an ACL user. Redis users own no objects. */
export async function dropRedisUser(session: DatabaseSession, name: string): Promise<'dropped'> {
  await session.query('ACL DELUSER', [name]);
  return 'dropped';
}
