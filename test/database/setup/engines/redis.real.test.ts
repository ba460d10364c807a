// Servers: none
import { expect, it } from 'vitest';
import { redisSetupEngine as engine } from '../../../../src/database/setup/engines/redis.ts';
import type { DatabaseSetupConnection, DatabaseSetupRole } from '../../../../src/database/setup/schema.ts';
import { databaseConnector } from '../../../../src/database/drivers/connector.ts';
import { Secret } from '../../../../src/core/secret.ts';
import { codeOf } from '../../../support/errors.ts';
import { sharedRedis } from '../../../support/redis.ts';

const redis = sharedRedis();

const connection = {
  ...{ name: 'queue', engine: 'redis', host: '127.0.0.1', database: '', tls: 'disable' },
  ...{ 'admin': 'quorate_admin', 'admin-password-file': 'admin.password' },
} as const satisfies DatabaseSetupConnection;

/** Whether a user with the rules of the role may run each command. */
async function allowed(
  role: Partial<DatabaseSetupRole>,
  commands: readonly string[],
): Promise<Record<string, boolean>> {
  const whole = { 'name': 'r', 'template': 'read-only', 'ttl': 60, 'max-ttl': 60, ...role } as const;
  const [rules = ''] = engine.statementsOf(whole, connection).creation_statements;
  await redis().sql(`ACL SETUSER job reset on >pw ${(JSON.parse(rules) as string[]).join(' ')}`);
  const answers: Record<string, boolean> = {};
  for (const command of commands) {
    const [row] = await redis().sql(`ACL DRYRUN job ${command}`);
    answers[command] = row?.['reply'] === 'OK';
  }
  return answers;
}

const only = (commands: readonly string[], which: readonly string[]): Record<string, boolean> =>
  Object.fromEntries(commands.map((command) => [command, which.includes(command)]));

/** What nobody gets: it is about other users, all keys, or what others run. */
const NEVER = [
  ...[
    'FLUSHALL',
    'FLUSHDB',
    'SWAPDB 0 1',
    'KEYS *',
    'CONFIG GET port',
    'ACL LIST',
    'MONITOR',
    'SHUTDOWN',
    'DEBUG JMAP',
  ],
  ...['SCRIPT FLUSH', 'FUNCTION LOAD x', 'FUNCTION FLUSH', 'CLIENT LIST', 'CLIENT KILL 127.0.0.1:1', 'PUBSUB CHANNELS'],
];
const NAMES = ['SCAN 0', 'RANDOMKEY', 'CLIENT TRACKING ON'];
const READS = [
  'GET app:1',
  'HGETALL app:1',
  'LRANGE app:1 0 1',
  'EXISTS app:1',
  'TTL app:1',
  'PING',
  'TIME',
  'MULTI',
  'SELECT 1',
];
const WRITES = [
  'SET app:1 x',
  'LPUSH app:1 x',
  'DEL app:1',
  'EXPIRE app:1 9',
  'RENAME app:1 app:2',
  'EVAL x 1 app:1',
  'INFO',
];
const OTHERS = ['GET other:1', 'SET other:1 x', 'RENAME app:1 other:1', 'EVAL x 1 other:1', 'PUBLISH app:1 x'];
const ALL = [...READS, ...WRITES, ...NAMES, ...OTHERS, ...NEVER];

it('gives a role what its template says, on its keys, and shows it no names of others', async () => {
  const keys = ['app:*'];
  expect(await allowed({ keys }, ALL)).toEqual(only(ALL, READS));
  expect(await allowed({ keys, template: 'read-write' }, ALL)).toEqual(only(ALL, [...READS, ...WRITES]));
  const everything = [...READS, ...WRITES, ...NAMES, ...OTHERS.slice(0, -1)];
  expect(await allowed({ keys: ['*'], template: 'read-write' }, ALL)).toEqual(only(ALL, everything));
});

it('lets a role listen on its channels, and speak there when it may write', async () => {
  const commands = ['SUBSCRIBE news:1', 'PUBLISH news:1 x', 'SUBSCRIBE other', 'PSUBSCRIBE *'];
  const role = { keys: ['app:*'], channels: ['news:*'] };
  expect(await allowed(role, commands)).toEqual(only(commands, commands.slice(0, 1)));
  expect(await allowed({ ...role, template: 'read-write' }, commands)).toEqual(only(commands, commands.slice(0, 2)));
});

it('judges the account of a connection', async () => {
  const { sql, host, plainPort: port, root } = redis();
  const judge = async (admin: string, password: string): Promise<readonly string[]> => {
    const target = { engine: 'redis', host, port, database: '', tls: 'disable' } as const;
    const session = await databaseConnector.open(target, admin, Secret.fromText(password));
    try {
      return await engine.checkAccount(session, { connection: { ...connection, admin } } as never);
    } finally {
      await session.close();
    }
  };
  await sql(engine.accountSql({ connection } as never).replace('>...', '>pw'));
  expect(await judge('quorate_admin', 'pw')).toEqual([]);
  expect(await codeOf(judge(root.user, root.password))).toBe('database-account-unfit');
  await sql('ACL SETUSER dba on >pw +@all');
  expect(await judge(root.user, root.password)).toEqual([expect.stringContaining('--account-sql')]);
  await sql('ACL SETUSER quorate_admin -acl|deluser');
  expect(await codeOf(judge('quorate_admin', 'pw'))).toBe('database-account-unfit');
  await sql('ACL SETUSER quorate_admin +acl|deluser\nACL SETUSER default on nopass');
  expect(await judge('quorate_admin', 'pw')).toEqual([expect.stringContaining('without a password')]);
});
