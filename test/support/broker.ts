import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll } from 'vitest';
import { connectCluster } from '../../src/cli/connect-cluster.ts';
import { parseYamlDocument, renderYaml } from '../../src/core/documents/yaml.ts';
import { databaseSetupSchema } from '../../src/database/setup/schema.ts';
import { getDatabaseSetupEngine } from '../../src/database/setup/select-engine.ts';
import { Secret } from '../../src/core/secret.ts';
import { openClusterSession } from '../../src/vault/cluster/cluster-session.ts';
import type { ClusterSession } from '../../src/vault/cluster/peer.ts';
import { atEnd } from './at-end.ts';
import { callPeer, initialisedCluster, type LiveCluster, temporaryFolder } from './cluster.ts';
import { type DatabaseProxy, startDatabaseProxy } from './database-proxy.ts';
import type { TestDatabase } from './database-server.ts';
import { at } from './http.ts';
import { startMariadb } from './mariadb.ts';
import { REPLICA_SET, startMongodb } from './mongodb.ts';
import { startPostgres } from './postgres.ts';
import { startRedis } from './redis.ts';
import { type Ended, quorate, quorateHere, startQuorate, type Running } from './quorate.ts';

/** A real cluster and a real database behind a proxy, with the setup of `quorate db setup` applied to both. */
export interface TestBroker {
  readonly live: LiveCluster;
  readonly database: TestDatabase;
  /** Between the Vault server and the database. */
  readonly proxy: DatabaseProxy;
  /** The folder in which `quorate` runs; it has `setup.yaml`, `admin.password` and `ca.pem`. */
  readonly folder: string;
  /** Variables with a token of the CI login, which may use every role. */
  readonly ci: Readonly<Record<string, string>>;
  readonly root: Readonly<Record<string, string>>;
  readonly run: (args: readonly string[], env?: Readonly<Record<string, string>>) => Promise<Ended>;
  /** The same in this process: see `quorateHere`. */
  readonly runHere: (args: readonly string[], env?: Readonly<Record<string, string>>) => Promise<Ended>;
  readonly start: (args: readonly string[], env?: Readonly<Record<string, string>>, pipes?: number) => Running;
  /** How many logins of the setup are left, in PostgreSQL. */
  readonly left: () => Promise<number>;
  /** A new token of the CI login: the same identity each time. */
  readonly ciToken: () => Promise<string>;
  /** Variables with a token that has these policies and no other. */
  readonly withPolicies: (...policies: readonly string[]) => Promise<Readonly<Record<string, string>>>;
}

export interface BrokerOptions {
  readonly engine: 'postgresql' | 'mariadb' | 'mysql' | 'redis' | 'valkey' | 'mongodb';
  /** Starts the database, where it is another than Debian's. */
  readonly database?: () => Promise<TestDatabase>;
  readonly peers?: number;
  /** Times of each role, by default 30m and 1h: no credential ends by itself while a test runs. */
  readonly ttl?: string;
  readonly maxTtl?: string;
  readonly tls?: 'disable' | 'verify-full';
  /** Whether the setup is applied. Default true. */
  readonly apply?: boolean;
}

/** The roles of each test, named after their templates; the last one not for Redis. */
const ROLES = ['read', 'write', 'migrate'] as const;

export function setupOf(options: BrokerOptions, port: number, folder?: string): Readonly<Record<string, unknown>> {
  const { engine, ttl = '30m', maxTtl = '1h', tls = 'disable' } = options;
  const templates = { read: 'read-only', write: 'read-write', migrate: 'migration' };
  const hasKeys = engine === 'redis' || engine === 'valkey';
  const roles = hasKeys ? (['read', 'write'] as const) : ROLES;
  return {
    connection: {
      'name': 'app',
      engine,
      'host': '127.0.0.1',
      port,
      ...(hasKeys ? {} : { database: 'app' }),
      ...(engine === 'mongodb' ? { 'replica-set': REPLICA_SET } : {}),
      tls,
      ...(tls === 'disable' ? {} : { ca: 'ca.pem' }),
      ...(tls === 'disable' || engine !== 'postgresql' || folder === undefined
        ? {}
        : { 'ca-on-server': join(folder, 'ca.pem') }),
      'admin': 'quorate_admin',
      'admin-password-file': 'admin.password',
    },
    roles: roles.map((name) => ({
      name,
      'template': templates[name],
      ttl,
      'max-ttl': maxTtl,
      ...(hasKeys ? { keys: ['app:*'] } : {}),
    })),
    login: [{ name: 'ci', method: 'approle', roles: [...roles] }],
  };
}

const STARTS: Readonly<Record<BrokerOptions['engine'], () => Promise<TestDatabase>>> = {
  postgresql: () => startPostgres(),
  mariadb: startMariadb,
  mysql: () => Promise.reject(new Error('Debian has no MySQL: say with `database` how it is started')),
  redis: () => startRedis(),
  valkey: () => startRedis(),
  mongodb: startMongodb,
};
const ADMIN_PASSWORD = 'admin-password-Ax7';

/** Makes the account and groups that `--account-sql` names, with a password and with tables to work on. */
async function prepareDatabase(database: TestDatabase, setup: unknown): Promise<void> {
  const parsed = parseYamlDocument(renderYaml(setup), databaseSetupSchema, { file: 'setup.yaml' });
  const sql = getDatabaseSetupEngine(parsed.connection).accountSql(parsed);
  const mine = sql
    .replace(/^\\password (.*)$/m, `ALTER ROLE "$1" PASSWORD '${ADMIN_PASSWORD}';`)
    .replace(/BY '\.\.\.'/, `BY '${ADMIN_PASSWORD}'`)
    .replace('>...', `>${ADMIN_PASSWORD}`)
    .replace('passwordPrompt()', `"${ADMIN_PASSWORD}"`)
    .replaceAll(/^db\..*?runCommand\((.*)\)$/gm, '$1')
    .replaceAll(/^-- (GRANT)/gm, '$1')
    // The proxy speaks no TLS of its own, but the client's connection passes it.
    .replaceAll(/^--.*$/gm, '');
  await database.sql(mine);
  if (mine.startsWith('#')) return;
  if (mine.startsWith('//')) {
    await database.sql('{"insert":"item","documents":[{"id":1}]}', database.root, 'app');
    return;
  }
  await database.sql('CREATE TABLE item (id int)');
  if (mine.includes('app_read')) {
    await database.sql('GRANT SELECT ON item TO app_read; GRANT SELECT, INSERT, UPDATE, DELETE ON item TO app_write');
  }
}

export async function startBroker(options: BrokerOptions): Promise<TestBroker> {
  const [database, live, folder] = await Promise.all([
    (options.database ?? STARTS[options.engine])(),
    initialisedCluster({ peers: options.peers ?? 1, shares: 1, threshold: 1 }),
    temporaryFolder(),
  ]);
  const proxy = await startDatabaseProxy(database);
  const setup = setupOf(options, proxy.port, folder);
  await prepareDatabase(database, setup);
  await writeFile(join(folder, 'setup.yaml'), renderYaml(setup));
  await writeFile(join(folder, 'admin.password'), `${ADMIN_PASSWORD}\n`, { mode: 0o600 });
  await copyFile(database.caFile, join(folder, 'ca.pem'));
  const { cluster, rootToken } = live;
  const [peer] = cluster.peers;
  if (peer === undefined) throw new Error('the cluster has no peer');
  const server = { BAO_ADDR: peer.address, BAO_CACERT: cluster.caFile };
  const root = { ...server, BAO_TOKEN: rootToken };
  const post = (path: string, body: unknown = {}): ReturnType<typeof callPeer> =>
    callPeer(cluster, 0, 'POST', path, { token: rootToken, body });
  const ciToken = async (): Promise<string> => {
    const roleId = at(
      (await callPeer(cluster, 0, 'GET', 'auth/approle/role/ci/role-id', { token: rootToken })).body,
      'data',
      'role_id',
    );
    const secretId = at((await post('auth/approle/role/ci/secret-id')).body, 'data', 'secret_id');
    const login = await post('auth/approle/login', { role_id: roleId, secret_id: secretId });
    return String(at(login.body, 'auth', 'client_token'));
  };
  const ci = { ...server, BAO_TOKEN: '' };
  const broker: TestBroker = {
    live,
    database,
    proxy,
    folder,
    ci,
    root,
    run: (args, env = ci) => quorate(args, { cwd: folder, env }),
    runHere: (args, env = ci) => quorateHere(args, { cwd: folder, env }),
    start: (args, env = ci, pipes = 0) => startQuorate(args, { cwd: folder, env, pipes }),
    ciToken,
    left: async () => (await database.sql("SELECT 1 FROM pg_roles WHERE rolname LIKE 'app-%'")).length,
    async withPolicies(...policies) {
      const { body } = await post('auth/token/create', { policies, no_default_policy: true, ttl: '1h' });
      return { ...server, BAO_TOKEN: String(at(body, 'auth', 'client_token')) };
    },
  };
  if (options.apply ?? true) {
    const ended = await broker.runHere(['db', 'setup', 'setup.yaml', '--yes'], root);
    if (ended.status !== 0) throw new Error(`db setup failed: ${ended.stderr}`);
    ci.BAO_TOKEN = await ciToken();
  }
  return broker;
}

const opened: (() => void)[] = [];

atEnd(() => {
  for (const close of opened.splice(0)) close();
});

/** A login in this process, with the token of `env`. Closed at the end of the tests. */
export async function openCaller(
  { folder, ci }: TestBroker,
  env: Readonly<Record<string, string>> = ci,
): Promise<ClusterSession> {
  const [address = '', ca = ''] = [env['BAO_ADDR'], env['BAO_CACERT']];
  const { peers } = await connectCluster({ address, ca }, undefined, {}, folder);
  const [peer] = peers;
  if (peer === undefined) throw new Error('there is no peer');
  const token = Secret.fromText(env['BAO_TOKEN'] ?? '');
  const caller = openClusterSession(peer.session(token), peers);
  token.wipe();
  opened.push(() => {
    caller.close();
    peer.close();
  });
  return caller;
}

/** One for all tests of a file or `describe`: call it there, and the function that it returns inside tests. */
export function sharedBroker(options: BrokerOptions): () => TestBroker {
  let broker: TestBroker | undefined;
  beforeAll(async () => {
    broker = await startBroker(options);
  });
  return () => {
    if (broker === undefined) throw new Error('the shared broker exists only while tests run');
    return broker;
  };
}
