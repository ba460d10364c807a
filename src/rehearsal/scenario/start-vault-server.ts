import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { writeNewFile } from '../../core/files/files.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import { connectPeer } from '../../vault/cluster/connect-peer.ts';
import { getResponseSection } from '../../vault/responses/parse.ts';
import { startThrowawayCluster, type ThrowawayCluster } from '../../local-cluster/cluster.ts';
import type { ServerBinary } from '../server-binary.ts';
import { initialiseAndUnsealPeer } from '../../local-cluster/init-single-server.ts';

/** Relative to the cluster's folder. */
export const OPERATOR_TOKEN_FILE = 'operator.token';

/**
 * Starts and unseals a cluster of one peer, and writes a root token for the operator into its folder.
 * @throws QuorateError as `startThrowawayCluster`; then no server is left.
 */
export async function startUnsealedServer(
  folder: string,
  server: ServerBinary,
  signal: AbortSignal,
): Promise<ThrowawayCluster> {
  const cluster = await startThrowawayCluster({ ...server, folder, peers: 1, signal });
  const peer = connectPeer({ name: folder, address: cluster.peers[0]?.address ?? '', ca: cluster.caFile });
  try {
    // The scenario writes its own quorate.yaml, and a second file would mislead.
    await rm(cluster.configFile);
    const session = await initialiseAndUnsealPeer(peer, signal);
    const response = await session.request(...apiCall('tokenCreateOrphan'), { policies: ['root'] });
    session.close();
    const token = getResponseSection(response, 'auth')['client_token'];
    if (typeof token !== 'string') throw new QuorateError('server-response', 'the temporary server issued no token');
    await writeNewFile(join(cluster.folder, OPERATOR_TOKEN_FILE), token);
    return cluster;
  } catch (error) {
    await cluster.discard();
    throw error;
  } finally {
    peer.close();
  }
}
