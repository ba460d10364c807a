import { setTimeout as sleep } from 'node:timers/promises';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { Peer, PeerSession } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { type PeerStatus, fetchClusterStatus } from './peer-status.ts';
import { pollUntil } from '../../core/retry.ts';

const ELECTION_TIMEOUT_MS = 20_000;
/** With all peers just restarted. */
const RESTART_ELECTION_TIMEOUT_MS = 30_000;
const NO_RESPONSE_TIMEOUT_MS = 5000;
const STATUS_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 250;
/** ms for which a leader counts as new: the election after a crash or a frozen network is often followed by another. */
export const MIN_LEADER_TENURE_MS = 5000;

/** After these an operation starts again on whichever peer leads then: what was given is void. */
export const FAILOVER_ERROR_CODES = new Set<string>([
  'leader-changed',
  'server-unreachable',
  'server-timeout',
  'sealed',
  'not-ready',
]);

/**
 * The peer that leads, as soon as one is elected, which takes up to some seconds after an unseal or a fail-over.
 * @param hopeful whether one can still be, by what the peers say.
 * @returns undefined when none is in time.
 * @throws QuorateError `rate-limited` when a quota kept a peer from saying so.
 */
export async function waitForActivePeer(
  run: Pick<CeremonyContext, 'cluster' | 'signal'>,
  hopeful: (surveys: readonly PeerStatus[]) => boolean = () => true,
): Promise<Peer | undefined> {
  const isActive = ({ state }: PeerStatus): boolean => state === 'active';
  const statuses = await pollUntil(
    () => fetchClusterStatus(run),
    (found) => found.some(isActive) || !hopeful(found),
    { timeoutMs: ELECTION_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal },
  );
  const active = statuses.find(isActive);
  if (active !== undefined) return active.peer;
  const { fault } = statuses.find((one) => one.fault?.code === 'rate-limited') ?? {};
  if (fault !== undefined) throw new QuorateError(fault.code, fault.message, fault);
  return undefined;
}

/** Peers that were just unsealed elect a leader within seconds; sealed ones never do. To be given to `waitForActivePeer`. */
export function hasUnsealedStandby(surveys: readonly PeerStatus[]): boolean {
  return surveys.some(({ state }) => state === 'standby');
}

/** The peer that leads, which is where all writes go. @throws QuorateError `not-ready` when none does in time. */
export async function requireActivePeer(run: Pick<CeremonyContext, 'cluster' | 'signal'>): Promise<Peer> {
  const peer = await waitForActivePeer(run);
  if (peer !== undefined) return peer;
  throw new QuorateError('not-ready', 'the cluster has no active node', {
    hint: 'Check the peers with quorate status. If they are sealed, run quorate unseal. Then resume the ceremony.',
  });
}

/** The active server, whatever the namespace's state is. After an unseal or a fail-over the peers elect one first. */
export async function requireRaftLeader({
  cluster,
  signal,
}: Pick<CeremonyContext, 'cluster' | 'signal'>): Promise<Peer> {
  const start = Date.now();
  let limited: QuorateError | undefined;
  const ask = async (peer: Peer): Promise<boolean | undefined> => {
    try {
      return (await peer.leader({ signal, timeout: STATUS_TIMEOUT_MS })).isSelf;
    } catch (error) {
      rethrowUnexpected(error);
      if (error.code === 'rate-limited') limited = error;
      // Sealed itself, or without an answer.
      return undefined;
    }
  };
  for (;;) {
    const says = await Promise.all(cluster.peers.map(ask));
    const peer = cluster.peers[says.indexOf(true)];
    if (peer !== undefined) return peer;
    // A peer that was just unsealed may refuse to answer at first; after a while nobody is there who could be elected.
    if (
      Date.now() - start >
      (says.every((one) => one === undefined) ? NO_RESPONSE_TIMEOUT_MS : RESTART_ELECTION_TIMEOUT_MS)
    )
      break;
    await sleep(POLL_INTERVAL_MS, undefined, { signal });
  }
  if (limited !== undefined) throw limited;
  throw new QuorateError('not-ready', 'the cluster has no active node', {
    hint: 'Unseal the cluster before its namespaces. Check the peers with quorate status.',
  });
}

/**
 * The peer that leads the cluster, which the lock, the tickets and the policies are the business of. Where the ceremony
 * is a namespace's, it leads whether or not that is open, or there at all.
 * @throws QuorateError `not-ready` when none leads in time.
 */
export function requireClusterLeader(run: Pick<CeremonyContext, 'cluster' | 'signal'>): Promise<Peer> {
  return run.cluster.namespace === undefined ? requireActivePeer(run) : requireRaftLeader(run);
}

/**
 * A session on the active peer that notices when the leadership changes. All ceremony state of the servers is in the
 * memory of one peer (OpenBao 2.7.2): after a change it is gone, or a stale operation waits on the old leader.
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

  /** Finds the active peer and logs in there. The caller closes it. */
  static async find(run: Pick<CeremonyContext, 'cluster' | 'signal' | 'login'>): Promise<ActiveNodeSession> {
    const peer = await requireActivePeer(run);
    const { activeTime } = await peer.leader({ signal: run.signal });
    const session = await run.login(peer);
    return new ActiveNodeSession(peer, session, activeTime);
  }

  /**
   * To be called before every call that matters.
   * @throws QuorateError `leader-changed` when another peer leads, or the same one has been elected anew.
   */
  async check(run: Pick<CeremonyContext, 'signal'>): Promise<void> {
    const { isSelf, activeTime } = await this.peer.leader({ signal: run.signal });
    if (isSelf && activeTime === this.#activeTime) return;
    throw new QuorateError('leader-changed', `${this.peer.name} is no longer the active node, or was re-elected`, {
      hint: 'Shares submitted to that peer no longer count. The operation restarts from a clean state on every peer.',
    });
  }

  /**
   * Waits until this peer has led for some seconds without a break, before a call that an election must not interrupt.
   * @throws QuorateError `leader-changed` like `check`.
   */
  async untilSteady(run: Pick<CeremonyContext, 'signal' | 'people'>): Promise<void> {
    const steadyFrom = Date.now() + MIN_LEADER_TENURE_MS - getMsSinceBecameActiveNode(this.#activeTime);
    if (Date.now() < steadyFrom) {
      const seconds = MIN_LEADER_TENURE_MS / 1000;
      run.people.say(`  ${this.peer.name} was just elected. Waiting until it has been active for ${seconds} seconds.`);
    }
    while (Date.now() < steadyFrom) {
      await this.check(run);
      await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
    }
    await this.check(run);
  }

  /** Names this leadership in a record: another peer, or the same one elected anew or restarted, has another. */
  get term(): string | undefined {
    return this.#activeTime === undefined ? undefined : `${this.peer.name} since ${this.#activeTime}`;
  }

  close(): void {
    this.session.close();
  }
}

/**
 * For how many ms a peer has been leading, by the local clock, which may be behind; Infinity where it does not say since
 * when, as a server without high availability.
 */
export function getMsSinceBecameActiveNode(activeTime: string | undefined): number {
  return activeTime === undefined ? Infinity : Math.max(0, Date.now() - Date.parse(activeTime));
}

/** Does some work with a login on one peer. */
export async function withPeerSession<T>(
  run: Pick<CeremonyContext, 'login'>,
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

/** Does some work with a login on the peer that leads. */
export async function withActivePeerSession<T>(
  run: Pick<CeremonyContext, 'cluster' | 'signal' | 'login'>,
  work: (session: PeerSession) => Promise<T>,
): Promise<T> {
  return withPeerSession(run, await requireActivePeer(run), work);
}

/** The same, where it matters whether the leadership changes meanwhile. */
export async function withActiveNodeChangeDetection<T>(
  run: Pick<CeremonyContext, 'cluster' | 'signal' | 'login'>,
  work: (leadership: ActiveNodeSession) => Promise<T>,
): Promise<T> {
  const leadership = await ActiveNodeSession.find(run);
  try {
    return await work(leadership);
  } finally {
    leadership.close();
  }
}
