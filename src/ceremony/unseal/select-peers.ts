import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { Peer } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { requireRaftLeader } from '../cluster/active-node.ts';
import {
  describePeerState,
  isPeerUnsealed,
  isRemovedFromRaft,
  type PeerStatus,
  fetchClusterStatus,
} from '../cluster/peer-status.ts';
import type { UnsealFailure, SealedPeer } from './peer-unseal-state.ts';
import { pollUntil } from '../../core/retry.ts';

/**
 * Who is given shares. Each sealed peer of a cluster takes them for itself. In a namespace every peer passes them on to
 * the active one, and once that is unsealed the others follow by themselves, up to 10 s later (OpenBao 2.7.2).
 */

const POLL_INTERVAL_MS = 500;

interface UnsealTargetSelection {
  readonly sealed: readonly SealedPeer[];
  /** Without an answer, with nothing to unseal, or removed from the cluster; they are asked again. */
  readonly away: readonly { readonly peer: Peer; readonly why: string }[];
}

/**
 * Those that take shares now, by what the peers have just said.
 * @param joining of a cluster also those that are not initialised: they join once another is unsealed.
 */
export async function selectPeersToUnseal(
  run: Pick<CeremonyContext, 'cluster' | 'signal'>,
  surveys: readonly PeerStatus[],
  { joining = false }: { readonly joining?: boolean } = {},
): Promise<UnsealTargetSelection> {
  const { namespace } = run.cluster;
  if (namespace === undefined) {
    const takes = ({ state }: PeerStatus): boolean => state === 'sealed' || (joining && state === 'uninitialised');
    return {
      sealed: surveys.flatMap((one) =>
        takes(one) && !isRemovedFromRaft(one) && one.seal !== undefined ? [{ peer: one.peer, seal: one.seal }] : [],
      ),
      away: surveys.flatMap((survey) =>
        survey.state === 'unreachable' || survey.state === 'uninitialised' || isRemovedFromRaft(survey)
          ? [{ peer: survey.peer, why: describePeerState(survey) }]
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
 * Waits until the standbys have followed the active peer into an unsealed namespace. Until then a change of leadership
 * would seal it again. Peers of a cluster follow nobody.
 * @returns those that have not, and why.
 */
export async function waitForNamespaceStandbys(
  run: CeremonyContext,
  timeout: number,
): Promise<readonly UnsealFailure[]> {
  if (run.cluster.namespace === undefined) return [];
  const look = async (): Promise<readonly PeerStatus[]> =>
    (await fetchClusterStatus(run)).filter((one) => !isPeerUnsealed(one));
  let behind = await look();
  // One that does not answer at all is not waited for.
  const isOver = (left: readonly PeerStatus[]): boolean => left.every(({ state }) => state === 'unreachable');
  if (!isOver(behind)) {
    const names = behind.map(({ peer }) => peer.name).join(', ');
    behind = await run.people.progress(`${names}: waiting for the namespace to unseal, which takes a few seconds`, () =>
      pollUntil(look, isOver, { timeoutMs: timeout, intervalMs: POLL_INTERVAL_MS, signal: run.signal }),
    );
  }
  return behind.map((survey) => ({ peer: survey.peer.name, why: describePeerState(survey) }));
}

/** The namespace as if it were one peer: whichever leads answers for it, and takes the shares. */
export function createActiveNodeClientForNamespace(
  run: Pick<CeremonyContext, 'cluster' | 'signal'>,
  namespace: string,
): Peer {
  const [first] = run.cluster.peers;
  if (first === undefined) throw new QuorateError('bug', 'the cluster has no peers');
  return {
    ...first,
    name: namespace,
    sealStatus: async (options) => (await requireRaftLeader(run)).sealStatus(options),
    unseal: async (share, options) => (await requireRaftLeader(run)).unseal(share, options),
    resetUnseal: async (options) => (await requireRaftLeader(run)).resetUnseal(options),
  };
}
