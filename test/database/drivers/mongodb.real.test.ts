// Servers: none
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type {
  DatabaseSession,
  DatabaseAddress,
  DatabaseTimeouts,
} from '../../../src/database/drivers/driver-interface.ts';
import { databaseConnector } from '../../../src/database/drivers/connector.ts';
import { Secret } from '../../../src/core/secret.ts';
import { silentPort, startDatabaseProxy } from '../../support/database-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { mongod, REPLICA_SET, sharedMongodb } from '../../support/mongodb.ts';
import { LIMIT } from '../../support/wait.ts';

describe.skipIf(mongod === undefined)('MongoDB', () => {
  const server = sharedMongodb();
  const target = (more: Partial<DatabaseAddress> = {}): DatabaseAddress => {
    const { host, port, caFile } = server();
    return { engine: 'mongodb', host, port, database: 'app', tls: 'verify-full', caFile, ...more };
  };
  const open = (
    at = target(),
    { user, password } = server().root,
    options: DatabaseTimeouts = { loginTimeoutMs: LIMIT },
  ): Promise<DatabaseSession> => databaseConnector.open(at, user, Secret.fromText(password), options);
  /** Its driver tries again and again, whatever the fault is. */
  const failure = (at: DatabaseAddress): Promise<unknown> => codeOf(open(at, server().root, { loginTimeoutMs: 1000 }));
  const works = async (at: DatabaseAddress): Promise<boolean> => {
    const session = await open(at);
    const [row] = await session.query('{"ping":1}');
    await session.close();
    return row?.['ok'] === 1;
  };

  it('logs in and asks, in the database that is named', async () => {
    const session = await open(target({ replicaSet: REPLICA_SET }));
    await session.query('{"insert":"item","documents":[{"text":"ü"}]}', ['shop']);
    const [found] = await session.query('{"find":"item","projection":{"_id":0}}', ['shop']);
    expect(found).toMatchObject({ cursor: { firstBatch: [{ text: 'ü' }] } });
    expect(await codeOf(session.query('{"nothing":1}'))).toBe('database-failed');
    await session.close();
  });

  it('tells a refused login from a database that is away, and from a command that is not allowed', async () => {
    expect(await codeOf(open(target(), { user: 'root', password: 'wrong' }))).toBe('database-denied');
    expect(await codeOf(open(target(), { user: 'nobody', password: 'wrong' }))).toBe('database-denied');
    expect(await failure(target({ port: await silentPort() }))).toBe('database-unreachable');
    await server().sql('{"createUser":"elsewhere","pwd":"pw","roles":["read"]}', server().root, 'shop');
    const own = { user: 'elsewhere', password: 'pw' };
    expect(await codeOf(open(target(), own))).toBe('database-denied');
    const session = await open(target({ userDatabase: 'shop' }), own);
    expect(await codeOf(session.query('{"insert":"item","documents":[{}]}', ['shop']))).toBe('database-denied');
    await session.close();
  });

  it('gives up a database that says nothing more', async () => {
    const proxy = await startDatabaseProxy(server());
    const session = await open(target({ port: proxy.port }), server().root, { statementTimeoutMs: 3000 });
    proxy.freeze();
    expect(await codeOf(session.query('{"ping":1}'))).toBe('database-timeout');
    expect(await codeOf(session.query('{"ping":1}'))).toBe('database-unreachable');
    await session.close();
  });

  it("trusts the system's CAs when no CA file is given", async () => {
    const { caFile, ...withoutCaFile } = target();
    vi.stubEnv('SSL_CERT_FILE', caFile);
    onTestFinished(() => {
      vi.unstubAllEnvs();
    });
    expect(await works(withoutCaFile)).toBe(true);
  });

  it('checks the certificate as far as it was told to', async () => {
    const { caFile: _mine, ...stranger } = target();
    expect(await works(target({ host: 'localhost' }))).toBe(true);
    expect(await works(target({ tls: 'disable' }))).toBe(true);
    expect(await failure(stranger)).toBe('database-unreachable');
    expect(await works({ ...stranger, tls: 'require' })).toBe(true);
    // The certificate is for 127.0.0.1, and not for its neighbour.
    const neighbour = { host: '127.0.0.2', port: (await startDatabaseProxy(server(), '127.0.0.2')).port };
    expect(await works(target({ ...neighbour, tls: 'verify-ca' }))).toBe(true);
    expect(await failure(target(neighbour))).toBe('database-unreachable');
  });
});
