import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';
import type { Run } from '../kind.ts';
import { describeState, isOpen, type PeerSurvey, surveyCluster } from '../survey.ts';
import { named } from '../unseal/target.ts';

const APPLY = 60_000;
const POLL = 250;
/** Waited where Raft's indexes are not reported: healthy followers were seen to lag by up to 5 s. */
const LONGEST_LAG_MS = 5000;

/**
 * Waits until every unsealed peer has applied what the leader has committed by now. A follower that is restarted
 * before that wakes up in the old state, and opens with the old shares (OpenBao 2.7.2).
 * @param every a peer that is sealed or does not answer is a fault too.
 * @throws QuorateError `not-ready`.
 */
export async function waitUntilApplied(run: Pick<Run, 'cluster' | 'signal'>, every: boolean): Promise<void> {
  const deadline = Date.now() + APPLY;
  let target: number | undefined;
  for (;;) {
    const surveys = await surveyCluster(run);
    const leader = surveys.find(({ state }) => state === 'active')?.leader;
    target ??= leader?.committedIndex ?? leader?.appliedIndex;
    const behind = surveys.filter(({ state, leader: own }) => {
      if (state !== 'active' && state !== 'standby') return every;
      return target !== undefined && own?.appliedIndex !== undefined && own.appliedIndex < target;
    });
    // Storage other than Raft has one state for all.
    if (leader !== undefined && behind.length === 0) {
      const isBlind = ({ seal, leader: own }: PeerSurvey): boolean =>
        seal?.storageType === 'raft' && own !== undefined && (target === undefined || own.appliedIndex === undefined);
      if (surveys.length > 1 && surveys.some(isBlind)) await sleep(LONGEST_LAG_MS, undefined, { signal: run.signal });
      return;
    }
    if (Date.now() > deadline) {
      const why = behind.map((one) =>
        named(one.peer.name, isOpen(one) ? 'it has not caught up with the leader' : describeState(one)),
      );
      throw new QuorateError('not-ready', why.length === 0 ? 'the cluster has no active node' : why.join('; '), {
        hint: 'Start the servers that are down. Do not restart other servers or destroy old shares. Then resume the ceremony.',
      });
    }
    await sleep(POLL, undefined, { signal: run.signal });
  }
}
