import { setTimeout as sleep } from 'node:timers/promises';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { Peer, PeerSession } from '../../vault/cluster/peer.ts';
import { type PeerStatus, fetchClusterStatus } from './peer-status.ts';
import { pollUntil } from '../../core/retry.ts';
import type { ClusterAccess } from './cluster-access.ts';

const ELECTION_TIMEOUT_MS = 20_000;
/** Election timeout after all peers were restarted. */
const RESTART_ELECTION_TIMEOUT_MS = 30_000;
const NO_RESPONSE_TIMEOUT_MS = 5000;
const STATUS_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 250;
/**
 * Time for which a leader counts as new: the election after a crash or a network freeze is often followed by another.
 */
export const MIN_LEADER_TENURE_MS = 5000;

/** Errors after which an operation restarts on the current active node. Shares submitted so far no longer count. */
export const FAILOVER_ERROR_CODES = new Set<string>([
  'leader-changed',
  'server-unreachable',
  'server-timeout',
  'sealed',
  'not-ready',
]);

/**
 * Waits for a peer to become the active node, which can take some seconds after an unseal or a failover.
 * @param isElectionPossible reports whether an election is still possible, given the peers' statuses.
 * @returns undefined if no peer becomes active in time.
 * @throws QuorateError `rate-limited` if a quota blocked a peer's status request.
 */
export async function waitForActivePeer(
  run: Pick<ClusterAccess, 'cluster' | 'signal'>,
  isElectionPossible: (statuses: readonly PeerStatus[]) => boolean = () => true,
): Promise<Peer | undefined> {
  const isActive = ({ state }: PeerStatus): boolean => state === 'active';
  const statuses = await pollUntil(
    () => fetchClusterStatus(run),
    (latest) => latest.some(isActive) || !isElectionPossible(latest),
    { timeoutMs: ELECTION_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal },
  );
  const active = statuses.find(isActive);
  if (active !== undefined) return active.peer;
  const { fault } = statuses.find((one) => one.fault?.code === 'rate-limited') ?? {};
  if (fault !== undefined) throw new QuorateError(fault.code, fault.message, fault);
  return undefined;
}

/** Predicate for `waitForActivePeer`: newly unsealed peers elect a leader within seconds, sealed peers never do. */
export function hasUnsealedStandby(statuses: readonly PeerStatus[]): boolean {
  return statuses.some(({ state }) => state === 'standby');
}

/**
 * Returns the active node, which handles all writes.
 * @throws QuorateError `not-ready` if none is elected in time.
 */
export async function requireActivePeer(run: Pick<ClusterAccess, 'cluster' | 'signal'>): Promise<Peer> {
  const peer = await waitForActivePeer(run);
  if (peer !== undefined) return peer;
  throw new QuorateError('not-ready', 'the cluster has no active node', {
    hint: 'Check the peers with quorate status. If they are sealed, run quorate unseal. Then resume the ceremony.',
  });
}

/**
 * Returns the active server, regardless of the namespace's state. Waits for the election after an unseal or a failover.
 */
export async function requireRaftLeader({ cluster, signal }: Pick<ClusterAccess, 'cluster' | 'signal'>): Promise<Peer> {
  const start = Date.now();
  let rateLimitError: QuorateError | undefined;
  const queryIsLeader = async (peer: Peer): Promise<boolean | undefined> => {
    try {
      return (await peer.leader({ signal, timeout: STATUS_TIMEOUT_MS })).isSelf;
    } catch (error) {
      rethrowUnexpected(error);
      if (error.code === 'rate-limited') rateLimitError = error;
      // The server is sealed or not responding.
      return undefined;
    }
  };
  for (;;) {
    const leaderFlags = await Promise.all(cluster.peers.map(queryIsLeader));
    const peer = cluster.peers[leaderFlags.indexOf(true)];
    if (peer !== undefined) return peer;
    // A newly unsealed peer may refuse requests at first. If no peer responds for a while, none can be elected.
    if (
      Date.now() - start >
      (leaderFlags.every((one) => one === undefined) ? NO_RESPONSE_TIMEOUT_MS : RESTART_ELECTION_TIMEOUT_MS)
    )
      break;
    await sleep(POLL_INTERVAL_MS, undefined, { signal });
  }
  if (rateLimitError !== undefined) throw rateLimitError;
  throw new QuorateError('not-ready', 'the cluster has no active node', {
    hint: 'Unseal the cluster before its namespaces. Check the peers with quorate status.',
  });
}

/**
 * Returns the cluster's active node, which handles the lock, the tickets and the policies. In a namespace ceremony, the
 * namespace may be sealed or may not exist.
 * @throws QuorateError `not-ready` if no peer becomes active in time.
 */
export function requireClusterLeader(run: Pick<ClusterAccess, 'cluster' | 'signal'>): Promise<Peer> {
  return run.cluster.namespace === undefined ? requireActivePeer(run) : requireRaftLeader(run);
}

/**
 * A session on the active node that detects leadership changes. The servers keep all ceremony state in one peer's
 * memory (OpenBao 2.7.2): after a change the state is lost, or a stale operation remains on the old leader.
 */
export class ActiveNodeSession {
  readonly peer: Peer;
  readonly session: PeerSession;
  readonly #activeTime: string | undefined;

  private constructor(peer: Peer, session: PeerSession, activeTime: string | undefined) {
    this.peer = peer;
    this.session = session;
    this.#activeTime = activeTime;
  }

  /** Finds the active node and logs in to it. The caller closes the session. */
  static async find(run: ClusterAccess): Promise<ActiveNodeSession> {
    const peer = await requireActivePeer(run);
    const { activeTime } = await peer.leader({ signal: run.signal });
    const session = await run.login(peer);
    return new ActiveNodeSession(peer, session, activeTime);
  }

  /**
   * Verifies that the leadership is unchanged. Call it before every critical request.
   * @throws QuorateError `leader-changed` if another peer is active, or this one was re-elected.
   */
  async check(run: Pick<ClusterAccess, 'signal'>): Promise<void> {
    const { isSelf, activeTime } = await this.peer.leader({ signal: run.signal });
    if (isSelf && activeTime === this.#activeTime) return;
    throw new QuorateError('leader-changed', `${this.peer.name} is no longer the active node, or was re-elected`, {
      hint: 'Shares submitted to that peer no longer count. The operation restarts from a clean state on every peer.',
    });
  }

  /**
   * Waits until this peer has been active for some seconds without a break. Use it before a request that an election
   * must not interrupt.
   * @throws QuorateError `leader-changed`, as `check` does.
   */
  async untilSteady(
    run: Pick<ClusterAccess, 'signal'> & { readonly people: { say(line: string): void } },
  ): Promise<void> {
    const stableAt = Date.now() + MIN_LEADER_TENURE_MS - getMsSinceBecameActiveNode(this.#activeTime);
    if (Date.now() < stableAt) {
      const seconds = MIN_LEADER_TENURE_MS / 1000;
      run.people.say(`  ${this.peer.name} was just elected. Waiting until it has been active for ${seconds} seconds.`);
    }
    while (Date.now() < stableAt) {
      await this.check(run);
      await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
    }
    await this.check(run);
  }

  /** Identifies this leadership term in a record. The value changes with every failover, re-election or restart. */
  get term(): string | undefined {
    return this.#activeTime === undefined ? undefined : `${this.peer.name} since ${this.#activeTime}`;
  }

  close(): void {
    this.session.close();
  }
}

/**
 * Returns how long a peer has been active, by the local clock, which may be behind. Returns Infinity if the peer
 * reports no active time, as on a server without high availability.
 */
export function getMsSinceBecameActiveNode(activeTime: string | undefined): number {
  return activeTime === undefined ? Infinity : Math.max(0, Date.now() - Date.parse(activeTime));
}

/** Runs `work` with an authenticated session on `peer`. */
export async function withPeerSession<T>(
  run: Pick<ClusterAccess, 'login'>,
  peer: Peer,
  work: (session: PeerSession) => Promise<T>,
): Promise<T> {
  const session = await run.login(peer);
  try {
    return await work(session);
  } finally {
    session.close();
  }
}

/** Runs `work` with an authenticated session on the active node. */
export async function withActivePeerSession<T>(
  run: ClusterAccess,
  work: (session: PeerSession) => Promise<T>,
): Promise<T> {
  return withPeerSession(run, await requireActivePeer(run), work);
}

/** Runs `work` with a session on the active node that can detect leadership changes. */
export async function withActiveNodeChangeDetection<T>(
  run: ClusterAccess,
  work: (leadership: ActiveNodeSession) => Promise<T>,
): Promise<T> {
  const leadership = await ActiveNodeSession.find(run);
  try {
    return await work(leadership);
  } finally {
    leadership.close();
  }
}

/** Returns a `Peer` for the namespace that sends seal status and unseal requests to the current active node. */
export function createActiveNodeClientForNamespace(
  run: Pick<ClusterAccess, 'cluster' | 'signal'>,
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
