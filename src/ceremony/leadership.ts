import { setTimeout as sleep } from 'node:timers/promises';
import { assertFault, QuorateError } from '../core/errors.ts';
import type { Peer, Session } from '../vault/peer.ts';
import type { Run } from './kind.ts';
import { type PeerSurvey, surveyCluster } from './survey.ts';

const ELECTION = 20_000;
/** With all peers just restarted. */
const AFTER_RESTART = 30_000;
const NOBODY = 5000;
const LOOK_TIMEOUT = 5000;
const POLL = 250;
/** ms for which a leader counts as new: the election after a crash or a frozen network is often followed by another. */
export const NEW_LEADER = 5000;

/** After these an operation starts again on whichever peer leads then: what was given is void. */
export const START_AGAIN = new Set<string>([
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
export async function electedPeer(
  run: Pick<Run, 'cluster' | 'signal'>,
  hopeful: (surveys: readonly PeerSurvey[]) => boolean = () => true,
): Promise<Peer | undefined> {
  const deadline = Date.now() + ELECTION;
  for (;;) {
    const surveys = await surveyCluster(run);
    const active = surveys.find(({ state }) => state === 'active');
    if (active !== undefined) return active.peer;
    if (Date.now() > deadline || !hopeful(surveys)) {
      const { fault } = surveys.find((one) => one.fault?.code === 'rate-limited') ?? {};
      if (fault !== undefined) throw new QuorateError(fault.code, fault.message, fault);
      return undefined;
    }
    await sleep(POLL, undefined, { signal: run.signal });
  }
}

/** Peers that were just unsealed elect a leader within seconds; sealed ones never do. To be given to `electedPeer`. */
export function unsealedFollower(surveys: readonly PeerSurvey[]): boolean {
  return surveys.some(({ state }) => state === 'standby');
}

/** The peer that leads, which is where all writes go. @throws QuorateError `not-ready` when none does in time. */
export async function activePeer(run: Pick<Run, 'cluster' | 'signal'>): Promise<Peer> {
  const peer = await electedPeer(run);
  if (peer !== undefined) return peer;
  throw new QuorateError('not-ready', 'the cluster has no active node', {
    hint: 'Check the peers with quorate status. If they are sealed, run quorate unseal. Then resume the ceremony.',
  });
}

/** The active server, whatever the namespace's state is. After an unseal or a fail-over the peers elect one first. */
export async function leadingServer({ cluster, signal }: Pick<Run, 'cluster' | 'signal'>): Promise<Peer> {
  const start = Date.now();
  let limited: QuorateError | undefined;
  const ask = async (peer: Peer): Promise<boolean | undefined> => {
    try {
      return (await peer.leader({ signal, timeout: LOOK_TIMEOUT })).isSelf;
    } catch (error) {
      assertFault(error);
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
    if (Date.now() - start > (says.every((one) => one === undefined) ? NOBODY : AFTER_RESTART)) break;
    await sleep(POLL, undefined, { signal });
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
export function clusterLeader(run: Pick<Run, 'cluster' | 'signal'>): Promise<Peer> {
  return run.cluster.namespace === undefined ? activePeer(run) : leadingServer(run);
}

/**
 * A session on the active peer that notices when the leadership changes. All ceremony state of the servers is in the
 * memory of one peer (OpenBao 2.7.2): after a change it is gone, or a stale operation waits on the old leader.
 */
export class Leadership {
  readonly peer: Peer;
  readonly session: Session;
  readonly #activeTime: string | undefined;

  private constructor(peer: Peer, session: Session, activeTime: string | undefined) {
    this.peer = peer;
    this.session = session;
    this.#activeTime = activeTime;
  }

  /** Finds the active peer and logs in there. The caller closes it. */
  static async find(run: Pick<Run, 'cluster' | 'signal' | 'login'>): Promise<Leadership> {
    const peer = await activePeer(run);
    const { activeTime } = await peer.leader({ signal: run.signal });
    const session = await run.login(peer);
    return new Leadership(peer, session, activeTime);
  }

  /**
   * To be called before every call that matters.
   * @throws QuorateError `leader-changed` when another peer leads, or the same one has been elected anew.
   */
  async check(run: Pick<Run, 'signal'>): Promise<void> {
    const { isSelf, activeTime } = await this.peer.leader({ signal: run.signal });
    if (isSelf && activeTime === this.#activeTime) return;
    throw new QuorateError('leader-changed', `${this.peer.name} is no longer the active node, or was re-elected`, {
      hint: 'Shares already submitted to it no longer count. The operation restarts from a clean state on every peer.',
    });
  }

  /**
   * Waits until this peer has led for some seconds without a break, before a call that an election must not interrupt.
   * @throws QuorateError `leader-changed` like `check`.
   */
  async untilSteady(run: Pick<Run, 'signal' | 'people'>): Promise<void> {
    const steadyFrom = Date.now() + NEW_LEADER - ledFor(this.#activeTime);
    if (Date.now() < steadyFrom) {
      const seconds = NEW_LEADER / 1000;
      run.people.say(`  ${this.peer.name} was just elected. Waiting until it has been active for ${seconds} seconds.`);
    }
    while (Date.now() < steadyFrom) {
      await this.check(run);
      await sleep(POLL, undefined, { signal: run.signal });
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
export function ledFor(activeTime: string | undefined): number {
  return activeTime === undefined ? Infinity : Math.max(0, Date.now() - Date.parse(activeTime));
}

/** Does some work with a login on one peer. */
export async function withLogin<T>(
  run: Pick<Run, 'login'>,
  peer: Peer,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  const session = await run.login(peer);
  try {
    return await work(session);
  } finally {
    session.close();
  }
}

/** Does some work with a login on the peer that leads. */
export async function withActive<T>(
  run: Pick<Run, 'cluster' | 'signal' | 'login'>,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  return withLogin(run, await activePeer(run), work);
}

/** The same, where it matters whether the leadership changes meanwhile. */
export async function onLeader<T>(
  run: Pick<Run, 'cluster' | 'signal' | 'login'>,
  work: (leadership: Leadership) => Promise<T>,
): Promise<T> {
  const leadership = await Leadership.find(run);
  try {
    return await work(leadership);
  } finally {
    leadership.close();
  }
}
