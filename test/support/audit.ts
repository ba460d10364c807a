import { readFile } from 'node:fs/promises';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { at } from './http.ts';

/** Each request that the peers have in their audit logs: what was asked for, and the address of who asked. */
async function requestsIn({
  peers,
}: ThrowawayCluster): Promise<readonly { readonly path: string; readonly from: string }[]> {
  const logs = await Promise.all(peers.map(({ auditFile }) => readFile(auditFile, 'utf8').catch(() => '')));
  return logs
    .flatMap((log) => log.split('\n').filter((line) => line !== ''))
    .map((line) => JSON.parse(line) as unknown)
    .filter((entry) => at(entry, 'type') === 'request')
    .map((entry) => ({
      path: String(at(entry, 'request', 'path')),
      from: String(at(entry, 'request', 'remote_address')),
    }));
}

/** The addresses of those who asked for this. */
export const addressesIn = async (cluster: ThrowawayCluster, path: string): Promise<ReadonlySet<string>> =>
  new Set((await requestsIn(cluster)).filter((one) => one.path === path).map(({ from }) => from));
