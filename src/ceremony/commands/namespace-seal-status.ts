import { type PeerStatus, fetchPeerStatuses } from '../cluster/peer-status.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import type { ConnectedCluster } from '../../cli/connect-cluster.ts';

/** What every peer says of one namespace's seal. */
interface NamespaceSealStatuses {
  readonly namespace: string;
  readonly surveys: readonly PeerStatus[];
}

/**
 * Asks every peer for the seals of these namespaces, with a login, which that takes. Where there is none, or it may not,
 * the peers count as unreachable, with the reason.
 */
export async function fetchNamespaceSealStatuses(
  context: CommandContext,
  cluster: ConnectedCluster,
  namespaces: readonly string[],
): Promise<readonly NamespaceSealStatuses[]> {
  if (namespaces.length === 0) return [];
  const held = context.heldLogin(cluster);
  try {
    const found: NamespaceSealStatuses[] = [];
    for (const namespace of namespaces) {
      const { peers } = await context.enter(cluster, held.login, namespace);
      found.push({ namespace, surveys: await fetchPeerStatuses(peers, { signal: context.signal }) });
    }
    return found;
  } finally {
    // What is left of it ends by itself; the command has said what it has to.
    await held.end();
  }
}
