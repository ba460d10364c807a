import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { describePeerState, isPeerUnsealed, type PeerStatus, fetchClusterStatus } from '../cluster/peer-status.ts';
import { prefixWithPeerName } from '../unseal/peer-unseal-state.ts';

const APPLY_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 250;
/** Waited where Raft's indexes are not reported: healthy followers were seen to lag by up to 5 s. */
const MAX_FOLLOWER_LAG_MS = 5000;

/**
 * Waits until every unsealed peer has applied what the leader has committed by now. A follower that is restarted
 * before that wakes up in the old state, and opens with the old shares (OpenBao 2.7.2).
 * @param every a peer that is sealed or does not answer is a fault too.
 * @throws QuorateError `not-ready`.
 */
export async function waitForRaftReplication(
  run: Pick<CeremonyContext, 'cluster' | 'signal'>,
  every: boolean,
): Promise<void> {
  const deadline = Date.now() + APPLY_TIMEOUT_MS;
  let target: number | undefined;
  for (;;) {
    const surveys = await fetchClusterStatus(run);
    const leader = surveys.find(({ state }) => state === 'active')?.leader;
    target ??= leader?.committedIndex ?? leader?.appliedIndex;
    const behind = surveys.filter(({ state, leader: own }) => {
      if (state !== 'active' && state !== 'standby') return every;
      return target !== undefined && own?.appliedIndex !== undefined && own.appliedIndex < target;
    });
    // Storage other than Raft has one state for all.
    if (leader !== undefined && behind.length === 0) {
      const isBlind = ({ seal, leader: own }: PeerStatus): boolean =>
        seal?.storageType === 'raft' && own !== undefined && (target === undefined || own.appliedIndex === undefined);
      if (surveys.length > 1 && surveys.some(isBlind))
        await sleep(MAX_FOLLOWER_LAG_MS, undefined, { signal: run.signal });
      return;
    }
    if (Date.now() > deadline) {
      const why = behind.map((one) =>
        prefixWithPeerName(
          one.peer.name,
          isPeerUnsealed(one) ? 'it has not caught up with the leader' : describePeerState(one),
        ),
      );
      throw new QuorateError('not-ready', why.length === 0 ? 'the cluster has no active node' : why.join('; '), {
        hint: 'Start the servers that are down. Do not restart other servers or destroy old shares. Then resume the ceremony.',
      });
    }
    await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
  }
}
