import { rethrowUnexpected } from '../../core/errors.ts';
import type { Peer } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { createActiveNodeClientForNamespace } from '../../ceremony-protocol/cluster/active-node.ts';
import {
  describePeerState,
  isPeerUnsealed,
  isRemovedFromRaft,
  type PeerStatus,
  fetchClusterStatus,
} from '../../ceremony-protocol/cluster/peer-status.ts';
import type { UnsealFailure, SealedPeer } from './peer-unseal-state.ts';
import { pollUntil } from '../../core/retry.ts';

/**
 * Selects the peers that receive shares. In a cluster, each sealed peer needs the shares itself. In a namespace, every
 * peer forwards them to the active node, and the standbys unseal automatically up to 10 s after it (OpenBao 2.7.2).
 */

const POLL_INTERVAL_MS = 500;

interface UnsealTargetSelection {
  readonly sealed: readonly SealedPeer[];
  /** Peers that are unreachable, have nothing to unseal, or were removed from the cluster. They are polled again. */
  readonly away: readonly { readonly peer: Peer; readonly why: string }[];
}

/**
 * Returns the peers that can accept shares now, based on their latest statuses.
 * @param joining also selects a cluster's uninitialised peers, which join once another peer is unsealed.
 */
export async function selectPeersToUnseal(
  run: Pick<CeremonyContext, 'cluster' | 'signal'>,
  statuses: readonly PeerStatus[],
  { joining = false }: { readonly joining?: boolean } = {},
): Promise<UnsealTargetSelection> {
  const { namespace } = run.cluster;
  if (namespace === undefined) {
    const acceptsShares = ({ state }: PeerStatus): boolean =>
      state === 'sealed' || (joining && state === 'uninitialised');
    return {
      sealed: statuses.flatMap((one) =>
        acceptsShares(one) && !isRemovedFromRaft(one) && one.seal !== undefined
          ? [{ peer: one.peer, seal: one.seal }]
          : [],
      ),
      away: statuses.flatMap((status) =>
        status.state === 'unreachable' || status.state === 'uninitialised' || isRemovedFromRaft(status)
          ? [{ peer: status.peer, why: describePeerState(status) }]
          : [],
      ),
    };
  }
  const peer = createActiveNodeClientForNamespace(run, namespace);
  try {
    const seal = await peer.sealStatus({ signal: run.signal });
    if (!seal.initialised) return { sealed: [], away: [{ peer, why: 'the namespace does not exist' }] };
    return { sealed: seal.sealed ? [{ peer, seal }] : [], away: [] };
  } catch (error) {
    rethrowUnexpected(error);
    return { sealed: [], away: [{ peer, why: error.message }] };
  }
}

/**
 * Waits until the namespace is unsealed on the standbys too. Until then, a failover would seal it again. Does nothing
 * outside a namespace.
 * @returns the peers on which it is not unsealed, with the reason.
 */
export async function waitForNamespaceStandbys(
  run: CeremonyContext,
  timeoutMs: number,
): Promise<readonly UnsealFailure[]> {
  if (run.cluster.namespace === undefined) return [];
  const fetchPendingPeers = async (): Promise<readonly PeerStatus[]> =>
    (await fetchClusterStatus(run)).filter((one) => !isPeerUnsealed(one));
  let pending = await fetchPendingPeers();
  // Do not wait for unreachable peers.
  const isDone = (remaining: readonly PeerStatus[]): boolean => remaining.every(({ state }) => state === 'unreachable');
  if (!isDone(pending)) {
    const names = pending.map(({ peer }) => peer.name).join(', ');
    pending = await run.people.progress(
      `${names}: waiting for the namespace to unseal, which takes a few seconds`,
      () => pollUntil(fetchPendingPeers, isDone, { timeoutMs, intervalMs: POLL_INTERVAL_MS, signal: run.signal }),
    );
  }
  return pending.map((status) => ({ peer: status.peer.name, why: describePeerState(status) }));
}
