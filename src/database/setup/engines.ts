import { defined } from '../../core/defined.ts';
import { QuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/commands.ts';
import type { Session } from '../../vault/peer.ts';
import { type DatabaseTarget, PORTS } from '../drivers/database.ts';
import type { SetupEngine } from './engine.ts';
import { mongodb } from './engines/mongodb.ts';
import { mysql } from './engines/mysql.ts';
import { postgresql } from './engines/postgresql.ts';
import { redis } from './engines/redis.ts';
import type { Setup, SetupConnection } from './schema.ts';

const ENGINES: Readonly<Record<SetupConnection['engine'], SetupEngine>> = {
  postgresql,
  mysql,
  mariadb: mysql,
  redis,
  valkey: redis,
  mongodb,
};

export const engineOf = ({ engine }: SetupConnection): SetupEngine => ENGINES[engine];

/** The setup's database as this machine logs in to it. `caFile` is absolute. */
export function targetOf({ connection }: Setup, caFile: string | undefined): DatabaseTarget {
  const { protocol } = engineOf(connection);
  return {
    engine: protocol,
    host: connection.host,
    port: connection.port ?? PORTS[protocol],
    database: connection.database,
    tls: connection.tls,
    ...defined({ caFile, replicaSet: connection['replica-set'] }),
  };
}

const HINTS: Readonly<Partial<Record<SetupConnection['engine'], string>>> = {
  mongodb: 'HashiCorp Vault includes this plugin. For OpenBao, build it and register it in the plugin catalogue.',
  valkey: 'With HashiCorp Vault, set engine: redis, which also supports Valkey.',
};

/**
 * Looks whether the server has the plugin for the setup's database, before anything is made for it. Who may not look finds
 * out when the connection is written.
 * @throws QuorateError `server-unsupported`, and as a request does.
 */
export async function checkPlugin(session: Session, { connection }: Setup, signal: AbortSignal): Promise<void> {
  const { plugin_name: name } = engineOf(connection).connectionData(connection, undefined);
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
