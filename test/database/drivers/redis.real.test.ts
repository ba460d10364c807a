// Servers: none
import { expect, it } from 'vitest';
import type { DatabaseAddress } from '../../../src/database/drivers/driver-interface.ts';
import { databaseConnector } from '../../../src/database/drivers/connector.ts';
import { Secret } from '../../../src/core/secret.ts';
import { silentPort, startDatabaseProxy } from '../../support/database-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { sharedRedis } from '../../support/redis.ts';
import { LIMIT } from '../../support/wait.ts';

const redis = sharedRedis();

const target = (more: Partial<DatabaseAddress> = {}): DatabaseAddress => {
  const { host, port, caFile } = redis();
  return { engine: 'redis', host, port, database: '', tls: 'verify-full', caFile, ...more };
};
const open = (at = target(), { user, password } = redis().root, timeout = LIMIT) =>
  databaseConnector.open(at, user, Secret.fromText(password), { loginTimeoutMs: timeout, statementTimeoutMs: timeout });

it('logs in and asks, with words as they are', async () => {
  const session = await open(target({ database: '3' }));
  expect(await session.query('SET', ['a key', `a'"\\ü\r\n`])).toEqual([{ reply: 'OK' }]);
  expect(await session.query('GET', ['a key'])).toEqual([{ reply: `a'"\\ü\r\n` }]);
  expect(await codeOf(session.query('INCR', ['a key']))).toBe('database-failed');
  await session.close();
  const other = await open();
  expect(await other.query('GET', ['a key'])).toEqual([{ reply: null }]);
  await other.close();
});

it('tells a refused login from a database that is away, and a command that is not allowed from a key', async () => {
  expect(await codeOf(open(target(), { user: 'root', password: 'wrong' }))).toBe('database-denied');
  expect(await codeOf(open(target(), { user: 'nobody', password: 'wrong' }))).toBe('database-denied');
  expect(await codeOf(open(target({ port: await silentPort() })))).toBe('database-unreachable');
  await redis().sql('ACL SETUSER reader on >pw ~mine:* +get');
  const reader = await open(target(), { user: 'reader', password: 'pw' });
  expect(await codeOf(reader.query('SET', ['mine:1', 'x']))).toBe('database-denied');
  expect(await codeOf(reader.query('GET', ['yours:1']))).toBe('database-failed');
  // It may not even ask whether somebody is there, and somebody is.
  expect(await reader.query('PING')).toEqual([]);
  await redis().sql('ACL DELUSER reader');
  expect(await codeOf(reader.query('PING'))).toBe('database-unreachable');
  await reader.close();
});

it('gives up a database that says nothing more', async () => {
  const proxy = await startDatabaseProxy(redis());
  const session = await open(target({ port: proxy.port }), redis().root, 3000);
  proxy.freeze();
  expect(await codeOf(session.query('PING'))).toBe('database-timeout');
  expect(await codeOf(session.query('PING'))).toBe('database-unreachable');
  expect(await codeOf(open(target({ port: proxy.port }), redis().root, 1000))).toBe('database-unreachable');
  await session.close();
});

it('checks the certificate as far as it was told to', async () => {
  const { plainPort, caFile } = redis();
  const works = async (more: Partial<DatabaseAddress>): Promise<boolean> => {
    const session = await open({ ...target(), ...more });
    await session.close();
    return true;
  };
  expect(await works({ host: 'localhost' })).toBe(true);
  expect(await works({ tls: 'disable', port: plainPort })).toBe(true);
  const { caFile: _mine, ...stranger } = target();
  expect(await codeOf(open(stranger))).toBe('database-unreachable');
  expect(await works({ ...stranger, tls: 'require' })).toBe(true);
  // The certificate is for 127.0.0.1, and not for its neighbour.
  const neighbour = { host: '127.0.0.2', port: (await startDatabaseProxy(redis(), '127.0.0.2')).port, caFile };
  expect(await works({ ...neighbour, tls: 'verify-ca' })).toBe(true);
  expect(await codeOf(open(target(neighbour)))).toBe('database-unreachable');
  expect(await codeOf(open(target({ tls: 'disable' })))).toBe('database-unreachable');
});
