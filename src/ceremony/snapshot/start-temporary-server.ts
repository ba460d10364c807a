import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TemporaryServerSealConfig, TemporaryServer, TemporaryServers } from './temporary-server.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import type { ExternalPrograms } from '../../core/programs/external-programs.ts';
import type { Environment } from '../../core/programs/run.ts';
import { connectPeer } from '../../vault/cluster/connect-peer.ts';
import type { ServerProduct } from '../../vault/cluster/server-product.ts';
import { startThrowawayCluster } from '../../local-cluster/cluster.ts';
import { describeServerFailure } from '../../local-cluster/server-process.ts';
import { CleanupWatchdog } from '../../local-cluster/cleanup-watchdog.ts';

const NAME = 'the temporary server';
/** A run of autopilot can deadlock Vault's restore of a snapshot (docs/server-behaviour.md, L13). */
const WITHOUT_AUTOPILOT = { VAULT_RAFT_AUTOPILOT_DISABLE: 'true' };

interface TemporaryServerContext extends Pick<ExternalPrograms, 'findServer'> {
  /** The environment from which the seal's variables are taken. */
  readonly env: Environment;
  readonly signal: AbortSignal;
}

export function createTemporaryServers(context: TemporaryServerContext): TemporaryServers {
  return { findProgram: context.findServer, start: (flavour, seal) => start(context, flavour, seal) };
}

async function start(
  { findServer, env, signal }: TemporaryServerContext,
  flavour: ServerProduct,
  seal?: TemporaryServerSealConfig,
): Promise<TemporaryServer> {
  const recovery = {
    args: ['-recovery', ...(seal === undefined ? [] : [`-config=${seal.configFile}`])],
    environment: pickVariables(env, seal?.variables ?? []),
  };
  const binary = await findServer(flavour);
  const parent = env['TMPDIR'] ?? tmpdir();
  const folder = await mkdtemp(join(parent, 'quorate-snapshot-')).catch((error: unknown) => {
    throw toFileError(parent, error);
  });
  // Removes the copy of the data if this process is killed.
  const watchdog = await CleanupWatchdog.start();
  const removeFolder = async (): Promise<void> => {
    await rm(folder, { recursive: true, force: true });
    await watchdog.release();
  };
  try {
    await watchdog.guardHome(folder);
    const listener = 'http_read_timeout = "1h"';
    const options = { folder, binary, flavour, peers: 1, audit: false, listener, environment: WITHOUT_AUTOPILOT };
    const cluster = await startThrowawayCluster({ ...options, signal });
    const [server] = cluster.peers;
    const peer = connectPeer({ name: NAME, address: server?.address ?? '', ca: cluster.caFile });
    return {
      peer,
      async assertRunning() {
        if (server?.pid === undefined) throw await describeServerFailure(`${NAME} has exited`, server?.logFile ?? '');
      },
      async restartInRecoveryMode() {
        await cluster.kill(0, 'SIGTERM');
        peer.reconnect();
        await cluster.start(0, recovery).catch((error: unknown) => {
          if (!isQuorateError(error, 'program-failed')) throw error;
          const advice =
            seal === undefined
              ? ''
              : 'Check the seal configuration, and pass each variable that it needs with --seal-env. ';
          throw new QuorateError(error.code, `${NAME} does not start in recovery mode`, {
            hint: `${advice}${error.hint ?? ''}`,
          });
        });
      },
      async remove() {
        peer.close();
        await cluster.stop();
        await removeFolder();
      },
    };
  } catch (error) {
    await removeFolder();
    throw error;
  }
}

function pickVariables(env: Environment, names: readonly string[]): Readonly<Record<string, string>> {
  return Object.fromEntries(
    names.map((name) => {
      const value = env[name];
      if (value !== undefined) return [name, value];
      throw new QuorateError('usage', `the environment variable ${name}, which the seal needs, is not set`);
    }),
  );
}
