import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import {
  describePeerState,
  isPeerUnsealed,
  type PeerStatus,
  fetchClusterStatus,
} from '../../ceremony-protocol/cluster/peer-status.ts';
import { prefixWithPeerName } from '../unseal/peer-unseal-state.ts';
import { pollUntil } from '../../core/retry.ts';

const APPLY_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 250;
/** Fixed wait if Raft indexes are not reported: healthy followers were seen to lag by up to 5 s. */
const MAX_FOLLOWER_LAG_MS = 5000;

/**
 * Waits until every unsealed peer has applied the leader's current commit index. A follower that restarts earlier comes
 * back in the old state, and needs the old shares (OpenBao 2.7.2).
 * @param requireAllPeers also fails if a peer is sealed or unreachable.
 * @throws QuorateError `not-ready`.
 */
export async function waitForRaftReplication(
  run: Pick<CeremonyContext, 'cluster' | 'signal'>,
  requireAllPeers: boolean,
): Promise<void> {
  let target: number | undefined;
  const check = async () => {
    const statuses = await fetchClusterStatus(run);
    const leader = statuses.find(({ state }) => state === 'active')?.leader;
    target ??= leader?.committedIndex ?? leader?.appliedIndex;
    const behind = statuses.filter(({ state, leader: raftStatus }) => {
      if (state !== 'active' && state !== 'standby') return requireAllPeers;
      return target !== undefined && raftStatus?.appliedIndex !== undefined && raftStatus.appliedIndex < target;
    });
    return { statuses, behind, isReplicated: leader !== undefined && behind.length === 0 };
  };
  const { statuses, behind, isReplicated } = await pollUntil(check, (result) => result.isReplicated, {
    timeoutMs: APPLY_TIMEOUT_MS,
    intervalMs: POLL_INTERVAL_MS,
    signal: run.signal,
  });
  if (!isReplicated) {
    const reasons = behind.map((one) =>
      prefixWithPeerName(
        one.peer.name,
        isPeerUnsealed(one) ? 'it has not caught up with the leader' : describePeerState(one),
      ),
    );
    throw new QuorateError('not-ready', reasons.length === 0 ? 'the cluster has no active node' : reasons.join('; '), {
      hint: 'Start the servers that are down. Do not restart other servers or destroy old shares. Then resume the ceremony.',
    });
  }
  // Only Raft peers can lag: other storage backends are shared by all peers.
  const hidesRaftIndex = ({ seal, leader: raftStatus }: PeerStatus): boolean =>
    seal?.storageType === 'raft' &&
    raftStatus !== undefined &&
    (target === undefined || raftStatus.appliedIndex === undefined);
  if (statuses.length > 1 && statuses.some(hidesRaftIndex)) {
    await sleep(MAX_FOLLOWER_LAG_MS, undefined, { signal: run.signal });
  }
}
