import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll } from 'vitest';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { callPeer, initialisedCluster, type LiveCluster, temporaryFolder } from './cluster.ts';
import type { TestDatabase } from './database-server.ts';
import { at, type HttpReply } from './http.ts';
import { startPostgres } from './postgres.ts';
import { type Ended, quorate, type Running, startQuorate } from './quorate.ts';

/** A server whose database engine was set up as the servers' own documentation says, without `quorate db setup`. */
interface HandMade {
  readonly live: LiveCluster;
  readonly database: TestDatabase;
  readonly folder: string;
  /** A request of the administrator's; throws where it is refused. */
  readonly admin: (method: string, path: string, body?: unknown) => Promise<HttpReply>;
  /** Variables with this token. */
  readonly with: (token?: string) => Readonly<Record<string, string>>;
  readonly run: (args: readonly string[], token?: string) => Promise<Ended>;
  readonly start: (args: readonly string[], token?: string) => Running;
  /** Writes a file of mode 0600 for a login; its name. */
  readonly secretFile: (name: string, text: string) => Promise<string>;
  /** Logins of the role that are left in the database. */
  readonly left: () => Promise<number>;
}

/** The role of the documentation's example. */
const CREATION = `CREATE ROLE "{{name}}" WITH LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'; GRANT SELECT ON ALL TABLES IN SCHEMA public TO "{{name}}";`;

async function startHandMade(): Promise<HandMade> {
  const [database, live, folder] = await Promise.all([
    startPostgres(),
    initialisedCluster({ peers: 1, shares: 1, threshold: 1 }),
    temporaryFolder(),
  ]);
  const { cluster, rootToken: token } = live;
  const [peer] = cluster.peers;
  if (peer === undefined) throw new Error('the cluster has no peer');
  const admin: HandMade['admin'] = async (method, path, body) => {
    const reply = await callPeer(cluster, 0, method, path, { token, body });
    if (reply.status < 300) return reply;
    throw new Error(`${method} ${path} answered ${reply.status}: ${JSON.stringify(reply.body)}`);
  };
  const { user: username, password } = database.root;
  await admin('POST', 'sys/mounts/database', { type: 'database' });
  await admin('POST', 'database/config/shop', {
    ...{ plugin_name: 'postgresql-database-plugin', allowed_roles: '*', username, password },
    connection_url: `postgresql://{{username}}:{{password}}@127.0.0.1:${database.port}/app?sslmode=disable`,
  });
  const role = { db_name: 'shop', default_ttl: '1h', max_ttl: '24h', creation_statements: CREATION };
  await admin('POST', 'database/roles/readonly', role);
  const server = { BAO_ADDR: peer.address, BAO_CACERT: cluster.caFile };
  const environment: HandMade['with'] = (given) => ({
    ...server,
    HOME: folder,
    ...omitUndefined({ BAO_TOKEN: given }),
  });
  return {
    ...{ live, database, folder, admin, with: environment },
    run: (args, given) => quorate(args, { cwd: folder, env: environment(given) }),
    start: (args, given) => startQuorate(args, { cwd: folder, env: environment(given) }),
    async secretFile(name, text) {
      await writeFile(join(folder, name), text, { mode: 0o600 });
      return name;
    },
    left: async () => (await database.sql("SELECT 1 FROM pg_roles WHERE rolname LIKE 'v-%'")).length,
  };
}

/** One for all tests of a `describe`. */
export function sharedHandMade(): () => HandMade {
  let made: HandMade | undefined;
  beforeAll(async () => {
    made = await startHandMade();
  });
  return () => {
    if (made === undefined) throw new Error('the shared server exists only while tests run');
    return made;
  };
}

export const tokenOf = (reply: HttpReply): string => String(at(reply.body, 'auth', 'client_token'));
