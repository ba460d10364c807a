import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/cluster/peer.ts';
import { joinRaftCluster } from '../../../vault/raft/join.ts';
import { recordAndShowNote } from '../../engine/manual-steps.ts';
import { promptUntilManualStepVerified, requestPeerRestart } from '../../cluster/manual-restart.ts';
import { waitForReplication } from '../../cluster/raft-quorum-checks.ts';
import { type CeremonyContext, overrideCeremonyContext, type CeremonyStep } from '../../engine/ceremony-kind.ts';
import { requireActivePeer } from '../../../ceremony-protocol/cluster/active-node.ts';
import { formatThresholdAndShareCount, hasSameThresholdAndShareCount } from '../../snapshot/inspect.ts';
import { collectSnapshotShares } from '../../snapshot/collect-snapshot-shares.ts';
import {
  describePeerState,
  isPeerUnsealed,
  type PeerStatus,
  tryFetchSealStatus,
  fetchPeerStatuses,
} from '../../../ceremony-protocol/cluster/peer-status.ts';
import { assertSameClusterId } from '../../unseal/verify-cluster-id.ts';
import { prefixWithPeerName } from '../../unseal/peer-unseal-state.ts';
import { unsealPeers } from '../../unseal/unseal-peers.ts';
import type { SnapshotRestorePlan, SnapshotToRestore } from '../restore/snapshot-restore-plan.ts';
import { pollUntil } from '../../../core/retry.ts';

const REQUEST_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 250;
const START_TIMEOUT_MS = 120_000;

const fetchStatuses = (run: CeremonyContext, peers: readonly Peer[]): Promise<readonly PeerStatus[]> =>
  fetchPeerStatuses(peers, { signal: run.signal, timeout: REQUEST_TIMEOUT_MS });

function waitForAll(
  run: CeremonyContext,
  peers: readonly Peer[],
  isReady: (one: PeerStatus) => boolean,
): Promise<readonly PeerStatus[]> {
  const polling = { timeoutMs: START_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal };
  return pollUntil(
    () => fetchStatuses(run, peers),
    (statuses) => statuses.every(isReady),
    polling,
  );
}

/** Joins the other peers to the restored cluster, unseals them and waits until they have caught up. */
export function rejoinRaftPeersStep(
  plan: SnapshotRestorePlan,
  { isInPlace }: { readonly isInPlace: boolean },
): CeremonyStep {
  return {
    id: 'peers',
    title: 'join every peer to the restored cluster, unseal it, and wait until it has caught up',
    who: 'administrator, custodians',
    done: () => false,
    async run(run) {
      const source = await plan.source(run);
      const { peers } = run.cluster;
      for (const { peer, state } of await fetchStatuses(run, peers))
        if (state === 'unreachable') await startPeer(run, peer, isInPlace);
      await restartPeersWithStaleSealConfig(run, plan, source);
      for (const { peer, state } of await fetchStatuses(run, peers)) {
        if (state !== 'uninitialised') continue;
        const active = await requireActivePeer(run);
        if (await joinRaftCluster(peer, active, { signal: run.signal }))
          await recordAndShowNote(run, `${peer.name} joins ${active.name}`);
      }
      await unsealRestoredPeers(run, plan, source);
      const statuses = await run.people.progress('waiting until all peers are unsealed', () =>
        waitForAll(run, peers, isPeerUnsealed),
      );
      const notUnsealed = statuses.filter((one) => !isPeerUnsealed(one));
      if (notUnsealed.length > 0)
        throw peersNotReadyError(notUnsealed.map((one) => prefixWithPeerName(one.peer.name, describePeerState(one))));
      const { behind } = await run.people.progress('waiting until all peers have caught up', () =>
        waitForReplication(run, peers),
      );
      if (behind.length > 0)
        throw peersNotReadyError(behind.map(({ name }) => `${name} does not catch up with the active node`));
      await assertSameClusterId(run, peers, source.clusterId);
    },
  };
}

async function startPeer(run: CeremonyContext, peer: Peer, hasData: boolean): Promise<void> {
  await promptUntilManualStepVerified(run, {
    say: hasData
      ? `Start the servers that are down: ${peer.name}.`
      : `Start the server of ${peer.name}, and no other, with a new empty data folder. It joins the restored cluster.`,
    task: { action: hasData ? 'restart' : 'start-empty', peer: peer.name },
    why: async () => {
      const seal = await tryFetchSealStatus(peer, { signal: run.signal, timeout: REQUEST_TIMEOUT_MS });
      return seal === undefined ? `${peer.name} is unreachable` : undefined;
    },
  });
}

/**
 * Restarts the sealed peers whose share count or threshold differs from the snapshot's. A server caches these values
 * from before a restore, and a peer with `retry_join` may have begun to join the temporary cluster.
 */
export async function restartPeersWithStaleSealConfig(
  run: CeremonyContext,
  plan: SnapshotRestorePlan,
  { quorum, opensItself }: SnapshotToRestore,
): Promise<void> {
  if (quorum === undefined || opensItself) return;
  const isOutdated = ({ state, seal }: PeerStatus): boolean =>
    state === 'sealed' && seal !== undefined && !hasSameThresholdAndShareCount(seal, quorum);
  for (const { peer } of (await fetchStatuses(run, run.cluster.peers)).filter(isOutdated)) {
    const isBack = async (): Promise<boolean> =>
      (await fetchStatuses(run, [peer])).every((one) => one.state !== 'unreachable' && !isOutdated(one));
    const instruction = `Restart the server of ${peer.name}, and no other, and leave it sealed.`;
    await requestPeerRestart(run, peer, instruction, { isBack, command: plan.restartCommand });
    const [after] = await waitForAll(run, [peer], ({ state }) => state !== 'unreachable');
    if (after?.seal === undefined) throw peersNotReadyError([`${peer.name} is unreachable after its restart`]);
    if (isOutdated(after))
      throw missedRestoreError(`${peer.name} expects ${formatThresholdAndShareCount(after.seal)} shares`);
  }
}

/** Submits the snapshot's shares to every sealed peer. */
export async function unsealRestoredPeers(
  run: CeremonyContext,
  plan: SnapshotRestorePlan,
  source: SnapshotToRestore,
): Promise<void> {
  const sealed = (await fetchStatuses(run, run.cluster.peers)).flatMap(({ peer, state, seal }) =>
    state === 'sealed' && seal !== undefined ? [{ peer, seal }] : [],
  );
  if (source.opensItself || sealed.length === 0) return;
  const { set } = source;
  const shares = run.remote === undefined ? plan.held : undefined;
  if (shares !== undefined) await collectSnapshotShares(run, shares, set, source.quorum?.threshold ?? 0);
  const refused: CeremonyContext['people']['refused'] = (error) =>
    isQuorateError(error, 'shares-wrong')
      ? Promise.reject(missedRestoreError(error.message))
      : run.people.refused(error);
  const options = shares === undefined ? { set } : { set, kept: shares.list };
  const failures = await unsealPeers(overrideCeremonyContext(run, { people: { refused } }), sealed, options);
  if (failures.length > 0) throw peersNotReadyError(failures.map(({ peer, why }) => prefixWithPeerName(peer, why)));
}

function missedRestoreError(evidence: string): QuorateError {
  return new QuorateError('not-ready', `a peer does not have the snapshot's data: ${evidence}`.slice(0, 390), {
    hint: 'If all peers are sealed, unseal them with the current shares (quorate unseal). Otherwise start that peer with an empty data folder. Then resume the ceremony.',
  });
}

function peersNotReadyError(reasons: readonly string[]): QuorateError {
  return new QuorateError('not-ready', reasons.join('; ').slice(0, 390), {
    hint: "Check that peer's log, and that the active node can reach its cluster port. If it has missed the restore, start it with an empty data folder. Then resume the ceremony.",
  });
}
