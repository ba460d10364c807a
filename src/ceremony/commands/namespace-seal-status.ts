import { type PeerStatus, fetchPeerStatuses } from '../../ceremony-protocol/cluster/peer-status.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import type { ConnectedCluster } from '../../cli/connect-cluster.ts';

/** One namespace's seal status on every peer. */
interface NamespaceSealStatuses {
  readonly namespace: string;
  readonly surveys: readonly PeerStatus[];
}

/**
 * Fetches the seal status of these namespaces from every peer. This requires a token: if it is missing or denied, the
 * peers are reported as unreachable, with the reason.
 */
export async function fetchNamespaceSealStatuses(
  context: CommandContext,
  cluster: ConnectedCluster,
  namespaces: readonly string[],
): Promise<readonly NamespaceSealStatuses[]> {
  if (namespaces.length === 0) return [];
  const cachedLogin = context.heldLogin(cluster);
  try {
    const results: NamespaceSealStatuses[] = [];
    for (const namespace of namespaces) {
      const { peers } = await context.enter(cluster, cachedLogin.login, namespace);
      results.push({ namespace, surveys: await fetchPeerStatuses(peers, { signal: context.signal }) });
    }
    return results;
  } finally {
    // A token that cannot be revoked is not reported: it will expire.
    await cachedLogin.end();
  }
}
