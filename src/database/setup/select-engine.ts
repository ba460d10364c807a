import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { type DatabaseAddress, DEFAULT_DATABASE_PORTS } from '../drivers/driver-interface.ts';
import type { DatabaseSetupEngine } from './engine-interface.ts';
import { mongodbSetupEngine } from './engines/mongodb.ts';
import { mysqlSetupEngine } from './engines/mysql.ts';
import { postgresqlSetupEngine } from './engines/postgresql.ts';
import { redisSetupEngine } from './engines/redis.ts';
import type { DatabaseSetup, DatabaseSetupConnection } from './schema.ts';

const ENGINES: Readonly<Record<DatabaseSetupConnection['engine'], DatabaseSetupEngine>> = {
  postgresql: postgresqlSetupEngine,
  mysql: mysqlSetupEngine,
  mariadb: mysqlSetupEngine,
  redis: redisSetupEngine,
  valkey: redisSetupEngine,
  mongodb: mongodbSetupEngine,
};

export const getDatabaseSetupEngine = ({ engine }: DatabaseSetupConnection): DatabaseSetupEngine => ENGINES[engine];

/** Returns the address at which this machine logs in to the setup's database. `caFile` is absolute. */
export function buildDatabaseAddressFromSetup(
  { connection }: DatabaseSetup,
  caFile: string | undefined,
): DatabaseAddress {
  const { protocol } = getDatabaseSetupEngine(connection);
  return {
    engine: protocol,
    host: connection.host,
    port: connection.port ?? DEFAULT_DATABASE_PORTS[protocol],
    database: connection.database,
    tls: connection.tls,
    ...omitUndefined({ caFile, replicaSet: connection['replica-set'] }),
  };
}

const HINTS: Readonly<Partial<Record<DatabaseSetupConnection['engine'], string>>> = {
  mongodb: 'HashiCorp Vault includes this plugin. For OpenBao, build it and register it in the plugin catalogue.',
  valkey: 'With HashiCorp Vault, set engine: redis, which also supports Valkey.',
};

/**
 * Checks that the server has the database's plugin, before any resource is created. If the token may not read the
 * plugin catalogue, a missing plugin is reported when the connection is written.
 * @throws QuorateError `server-unsupported`, or a request's error.
 */
export async function assertDatabasePluginInstalled(
  session: PeerSession,
  { connection }: DatabaseSetup,
  signal: AbortSignal,
): Promise<void> {
  const { plugin_name: name } = getDatabaseSetupEngine(connection).connectionData(connection, undefined);
  const call = apiCall('readPlugin', { type: 'database', name: String(name) });
  const { status } = await session.request(...call, undefined, { signal });
  if (status !== 404) return;
  const { engine } = connection;
  throw new QuorateError(
    'server-unsupported',
    `this server cannot create ${engine} users: the plugin ${String(name)} is not installed`,
    {
      hint: HINTS[engine] ?? "Register the plugin in the server's plugin catalogue.",
    },
  );
}
