import { rethrowUnexpected, isQuorateError, type QuorateError } from '../../../core/errors.ts';
import { systemClock } from '../../../core/retry.ts';
import { joinRaftCluster } from '../../../vault/raft/join.ts';
import type { Peer } from '../../../vault/cluster/peer.ts';
import { recordAndShowNote } from '../../engine/manual-steps.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { fetchClusterStatus } from '../../../ceremony-protocol/cluster/peer-status.ts';

/* The Helm charts configure no retry_join, so quorate joins empty pods itself. */

const POLL_INTERVAL_MS = 1000;
const STATUS_TIMEOUT_MS = 10_000;

interface JoinOutcome {
  /** True if every pod is initialised or has been joined. */
  readonly isComplete: boolean;
  readonly failures: readonly QuorateError[];
}

/**
 * Joins the empty pods among `peers` to the active pod, if there is one. Does nothing outside Kubernetes.
 * @throws QuorateError `cancelled`.
 */
export async function joinUninitialisedPodsToRaft(
  run: CeremonyContext,
  peers: readonly Peer[] = run.cluster.peers,
): Promise<JoinOutcome> {
  if (run.cluster.namespace !== undefined || peers.every(({ settings }) => settings.pod === undefined)) {
    return { isComplete: true, failures: [] };
  }
  const statuses = await fetchClusterStatus(run, STATUS_TIMEOUT_MS);
  const pending = statuses.filter(({ peer, seal }) => peers.includes(peer) && seal?.initialised !== true);
  const [active, secondActive] = statuses.filter(({ state }) => state === 'active');
  const expectedId = run.roster?.['cluster-id'];
  const isForeign = expectedId !== undefined && active?.seal?.clusterId !== expectedId;
  if (active === undefined || secondActive !== undefined || isForeign)
    return { isComplete: pending.length === 0, failures: [] };
  const failures: QuorateError[] = [];
  const empty = pending.filter(({ state }) => state === 'uninitialised');
  for (const { peer } of empty) {
    const hasJoined = await joinRaftCluster(peer, active.peer, { signal: run.signal }).catch((error: unknown) => {
      rethrowUnexpected(error);
      failures.push(error);
    });
    if (hasJoined === true) await recordAndShowNote(run, `Sent ${peer.name} a request to join ${active.peer.name}.`);
  }
  return { isComplete: failures.length === 0 && empty.length === pending.length, failures };
}

/**
 * Runs `unseal` and concurrently joins empty pods as soon as one pod is active, as retry_join would.
 * @throws the errors of `unseal`; the join error instead if `unseal` throws `not-ready` after a failed join.
 */
export async function unsealWhileJoiningPodsToRaft(run: CeremonyContext, unseal: () => Promise<void>): Promise<void> {
  const finished = new AbortController();
  const reported = new Set<string>();
  const keepJoining = async (): Promise<QuorateError | undefined> => {
    for (;;) {
      const { isComplete, failures } = await joinUninitialisedPodsToRaft(run);
      for (const { message } of failures) {
        if (!reported.has(message)) run.people.say(`  ${message}. Trying again.`);
        reported.add(message);
      }
      if (!isComplete) await systemClock.sleep(POLL_INTERVAL_MS, finished.signal);
      if (isComplete || finished.signal.aborted) return failures[0];
    }
  };
  const [unsealed, joined] = await Promise.allSettled([
    unseal().finally(() => {
      finished.abort();
    }),
    keepJoining(),
  ]);
  if (unsealed.status === 'rejected') {
    const cause =
      joined.status === 'fulfilled' && isQuorateError(unsealed.reason, 'not-ready') ? joined.value : undefined;
    throw cause ?? unsealed.reason;
  }
  if (joined.status === 'rejected') throw joined.reason;
}
