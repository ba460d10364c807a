import { omitUndefined } from '../../../core/omit-undefined.ts';
import { type DatabaseSession, DEFAULT_DATABASE_PORTS } from '../../drivers/driver-interface.ts';
import { isQuorateError } from '../../../core/errors.ts';
import {
  SOLE_SUPERUSER_MESSAGE,
  type DatabaseSetupEngine,
  type RoleSqlStatements,
  superuserWarning,
  unsuitableDatabaseAccountError,
} from '../engine-interface.ts';
import type { DatabaseSetup, DatabaseSetupConnection, DatabaseSetupRole } from '../schema.ts';

export const redisSetupEngine: DatabaseSetupEngine = {
  protocol: 'redis',
  statementsOf,
  connectionData,
  // The plugins build user names from the token's display name, the role and a timestamp (OpenBao 2.7.2, Vault 1.14.0).
  usernameTemplate: () => undefined,
  accountSql,
  checkAccount,
};

/**
 * Rules that hide key names. Some commands reveal them regardless of the user's key patterns: `SCAN` lists them, and
 * `CLIENT TRACKING` reports each changed key (observed on Redis 7.0 and Valkey 9.1). Names may be secrets, such as
 * session IDs. A user limited to some keys therefore gets only the single-key commands of @keyspace.
 */
const HIDE_KEY_NAMES_RULES = ['-@keyspace', '+exists', '+type', '+ttl', '+pttl', '-client|tracking'];
const SINGLE_KEY_WRITE_RULES = [
  '+del',
  '+unlink',
  '+expire',
  '+pexpire',
  '+expireat',
  '+pexpireat',
  '+persist',
  '+rename',
  '+renamenx',
];
/** Scripts run with their user's permissions. The other @scripting commands would affect other users' scripts. */
const SCRIPTING_RULES = [
  '-@scripting',
  '+eval',
  '+eval_ro',
  '+evalsha',
  '+evalsha_ro',
  '+script|load',
  '+script|exists',
  '+fcall',
  '+fcall_ro',
];

/**
 * Returns the rules that follow the name and password in `ACL SETUSER`, as JSON. Revocation needs no statement: the
 * plugins delete the user, which closes its sessions.
 */
function statementsOf({ template, keys = [], channels = [] }: DatabaseSetupRole): RoleSqlStatements {
  const writes = template === 'read-write';
  const rules = [
    // Before Redis 7, a new user has access to all channels.
    'resetchannels',
    ...keys.map((pattern) => `~${pattern}`),
    ...channels.map((pattern) => `&${pattern}`),
    ...['+@read', ...(writes ? ['+@write'] : []), '+@connection', '+@transaction', '+time'],
    ...(channels.length === 0 ? [] : ['+subscribe', '+psubscribe', '+unsubscribe', '+punsubscribe']),
    ...(channels.length === 0 || !writes ? [] : ['+publish']),
    ...(keys.includes('*') ? [] : HIDE_KEY_NAMES_RULES),
    ...(keys.includes('*') || !writes ? [] : SINGLE_KEY_WRITE_RULES),
    ...(writes ? SCRIPTING_RULES : []),
    ...['-@admin', '-@dangerous'],
    // Queue libraries read the version at startup. INFO shows the server's status, but none of its data.
    ...(writes ? ['+info'] : []),
  ];
  return { creation_statements: [JSON.stringify(rules)], revocation_statements: [] };
}

function connectionData(
  { engine, host, port, tls }: DatabaseSetupConnection,
  ca: string | undefined,
): Readonly<Record<string, unknown>> {
  return {
    plugin_name: `${engine}-database-plugin`,
    host,
    port: port ?? DEFAULT_DATABASE_PORTS.redis,
    tls: tls !== 'disable',
    insecure_tls: tls === 'require',
    ...omitUndefined({ ca_cert: ca }),
  };
}

/** The account's permissions. The plugins use PING to check that their connection is open. */
const ACCOUNT_RULES = ['+acl|setuser', '+acl|deluser', '+acl|getuser', '+ping'];

function accountSql({ connection }: DatabaseSetup): string {
  const { admin, engine } = connection;
  const lines = [
    `# Run both commands in ${engine}-cli as an administrator. Replace the dots with the long random password`,
    `# from ${connection['admin-password-file']}. This account can grant any permission to any user.`,
    `ACL SETUSER ${admin} reset on >... ${ACCOUNT_RULES.join(' ')}`,
    '# Saves the account across restarts; use CONFIG REWRITE if the database has no aclfile. Do not repeat this later:',
    '# it would also save dynamic users, and a restart would restore them after their revocation.',
    'ACL SAVE',
  ];
  return `${lines.join('\n')}\n`;
}

async function checkAccount(session: DatabaseSession, { connection }: DatabaseSetup): Promise<readonly string[]> {
  const { admin } = connection;
  const canRun = async (command: string, ...values: readonly string[]): Promise<boolean> => {
    try {
      await session.query(command, values);
      return true;
    } catch (error) {
      if (isQuorateError(error, 'database-denied')) return false;
      throw error;
    }
  };
  // These probes change nothing: SETUSER has no rules, and the user to delete does not exist.
  if (!(await canRun('ACL SETUSER', admin)))
    throw unsuitableDatabaseAccountError(admin, 'may not create users (+acl|setuser)');
  if (!(await canRun('ACL DELUSER', 'quorate-nobody')))
    throw unsuitableDatabaseAccountError(admin, 'may not remove users (+acl|deluser)');
  if (!(await canRun('ACL GETUSER', admin)))
    throw unsuitableDatabaseAccountError(admin, 'may not read users (+acl|getuser)');
  const warnings = (await allowsPasswordlessLogin(session)) ? [NO_PASSWORD_WARNING] : [];
  if (!(await canRun('ACL LIST'))) return warnings;
  if (!(await hasOtherAdministrator(session, admin)))
    throw unsuitableDatabaseAccountError(admin, SOLE_SUPERUSER_MESSAGE);
  return [...warnings, superuserWarning(admin)];
}

const NO_PASSWORD_WARNING =
  'This database lets the user "default" log in without a password, so credentials protect nothing. Have an administrator run ACL SETUSER default off.';

async function allowsPasswordlessLogin(session: DatabaseSession): Promise<boolean> {
  const [row] = await session.query('ACL GETUSER', ['default']);
  const reply = row?.['reply'];
  const flags: unknown = Array.isArray(reply) ? reply[reply.indexOf('flags') + 1] : undefined;
  return Array.isArray(flags) && flags.includes('on') && flags.includes('nopass');
}

/** Reports whether ACL LIST shows another enabled administrator, in a line such as `user dba on #... ~* &* +@all`. */
async function hasOtherAdministrator(session: DatabaseSession, admin: string): Promise<boolean> {
  const [row] = await session.query('ACL LIST');
  const users = Array.isArray(row?.['reply']) ? row['reply'].map((line) => String(line).split(' ')) : [];
  return users.some(([, name, state, ...rules]) => name !== admin && state === 'on' && rules.includes('+@all'));
}
