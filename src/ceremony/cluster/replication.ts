import { rethrowUnexpected } from '../../core/errors.ts';
import type { PeerStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import type { ClusterDiagnosis } from './diagnose-cluster.ts';
import { pollUntil } from '../../core/retry.ts';

const REPLICATION_TIMEOUT_MS = 3000;
const POLL_INTERVAL_MS = 100;

/**
 * Finds standbys that are behind the active node and apply no Raft entry for some seconds. Without a token, this is the
 * only sign that OpenBao has removed a peer: the peer stays unsealed and goes on naming the active node (2.7.2).
 */
export async function diagnoseReplication(
  statuses: readonly PeerStatus[],
  signal: AbortSignal,
): Promise<ClusterDiagnosis[]> {
  const targetIndex = statuses.find(({ state }) => state === 'active')?.leader?.appliedIndex;
  if (targetIndex === undefined) return [];
  const isStalled = async ({ peer, state, leader }: PeerStatus): Promise<boolean> => {
    const startIndex = leader?.appliedIndex;
    if (state !== 'standby' || startIndex === undefined || startIndex >= targetIndex) return false;
    const hasAdvanced = async (): Promise<boolean> =>
      (await peer.leader({ signal }).catch(rethrowUnexpected))?.appliedIndex !== startIndex;
    return !(await pollUntil(hasAdvanced, Boolean, {
      timeoutMs: REPLICATION_TIMEOUT_MS,
      intervalMs: POLL_INTERVAL_MS,
      signal,
    }));
  };
  const stalled = await Promise.all(statuses.map(isStalled));
  const names = statuses.filter((_, index) => stalled[index]).map(({ peer }) => peer.name);
  if (names.length === 0) return [];
  const text =
    `${names.join(', ')}: not replicating from the active node. After an unseal, this can last some seconds. A peer that ` +
    '`operator raft list-peers` does not list was removed: delete it from quorate.yaml, or start it with an empty data ' +
    'folder and let it join. Otherwise check that the active node can reach its cluster port (usually 8201).';
  return [{ code: 'not-replicating', text }];
}
