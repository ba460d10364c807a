import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../core/errors.ts';
import { findLeader } from './leader.ts';
import type { CallOptions, ClusterSession, Method, Peer, Progress, Reply, Session } from './peer.ts';
import { callsOf } from './session.ts';
import { knowsNoLeader } from './refusal.ts';
import { retryTransient } from './transient.ts';

/** An election takes a second or two, and some more where a machine was lost. */
const ELECTION = 15_000;
const BETWEEN = 250;
/** So long a look at who leads is good for, in milliseconds. */
const FRESH = 1000;

/** Where the requests of a cluster go, for all logins and namespaces of a command. */
interface Place {
  readonly peers: readonly Peer[];
  readonly progress: Progress;
  peer: Peer;
  /** When somebody last looked who leads; local clock. */
  looked: number;
}

/**
 * A login at one peer, as a login at its cluster: see `ClusterSession`.
 * @param login is the session's to close from now on.
 * @param peers of the cluster, `login.peer` among them, which leads as far as anybody knows.
 */
export function clusterSession(login: Session, peers: readonly Peer[]): ClusterSession {
  return openAt({ peers, progress: {}, peer: login.peer, looked: Date.now() }, login);
}

function openAt(place: Place, login: Session): ClusterSession {
  const logins = new Map([[login.peer, login]]);
  const at = (peer: Peer): Session => {
    const there = logins.get(peer) ?? login.at(peer);
    logins.set(peer, there);
    return there;
  };
  const within = (enter: (session: Session) => Session): ClusterSession => {
    const here = (): Session => enter(at(place.peer));
    const request = (method: Method, path: string, body?: unknown, options: CallOptions = {}): Promise<Reply> => {
      const keyed = { ...options, idempotencyKey: options.idempotencyKey ?? randomUUID() };
      const send = (): Promise<Reply> =>
        follow(place, method, keyed, (sent) => here().request(method, path, body, sent));
      return (options.repeatable ?? isRead(method)) ? retryTransient(send, options) : send();
    };
    return {
      get peer() {
        return place.peer;
      },
      ...callsOf(() => place.peer.name, request),
      download: (path, sink, options) => here().download(path, sink, options),
      upload: (path, source, options) => here().upload(path, source, options),
      inNamespace: (namespace) => within((session) => session.inNamespace(namespace)),
      at: (peer) => login.at(peer),
      withToken: (token) => openAt(place, place.peer.session(token)),
      async atOthers(method, path, body, options) {
        const others = place.peers.filter((peer) => peer !== place.peer);
        const asked = others.map((peer) => enter(at(peer)).request(method, path, body, options));
        const outcomes = await Promise.allSettled(asked);
        return others.map((peer, index) => {
          const outcome = outcomes[index];
          return { peer, reply: outcome?.status === 'fulfilled' ? outcome.value : undefined };
        });
      },
      close() {
        for (const one of logins.values()) one.close();
      },
    };
  };
  return within((session) => session);
}

const isRead = (method: Method): boolean => method === 'GET' || method === 'LIST';

/** Sends a request to the peer that leads, also when that is another one by now. */
async function follow(
  place: Place,
  method: Method,
  options: CallOptions,
  send: (options: CallOptions) => Promise<Reply>,
): Promise<Reply> {
  const { peers } = place;
  const { signal } = options;
  const repeatable = options.repeatable ?? isRead(method);
  const look = async (): Promise<{ readonly moved: boolean; readonly elects: boolean }> => {
    const { leader, hopeful } = await findLeader([place.peer, ...peers.filter((one) => one !== place.peer)], signal);
    place.looked = Date.now();
    const moved = leader !== undefined && leader !== place.peer;
    if (moved) place.peer = leader;
    return { moved, elects: leader === undefined && hopeful };
  };
  if (peers.length > 1 && !(isRead(method) && repeatable) && Date.now() - place.looked > FRESH) await look();
  let waited = 0;
  for (let moves = 0; ;) {
    const outcome = await attempt({ ...options, progress: place.progress }, repeatable, peers.length > 1, send);
    if ('reply' in outcome && !isAway(outcome.reply)) return outcome.reply;
    const isLeaderless = 'reply' in outcome && knowsNoLeader(outcome.reply);
    const { moved, elects } = isLeaderless || peers.length > 1 ? await look() : { moved: false, elects: false };
    if (moved && moves < 2 * peers.length) {
      moves += 1;
      continue;
    }
    // What the leader itself says is so.
    if (!(elects || isLeaderless) || waited >= Math.min(ELECTION, options.timeout ?? ELECTION)) {
      if ('reply' in outcome) return outcome.reply;
      throw outcome.fault;
    }
    await pause(BETWEEN, undefined, { signal }).catch(() => {
      throw new QuorateError('cancelled', 'cancelled while the cluster elects a leader');
    });
    waited += BETWEEN;
  }
}

/** A reply, or the fault of a request that did nothing, or may be sent again. */
type Outcome = { readonly reply: Reply } | { readonly fault: QuorateError };

async function attempt(
  options: CallOptions,
  repeatable: boolean,
  isCluster: boolean,
  send: (options: CallOptions) => Promise<Reply>,
): Promise<Outcome> {
  const seen = { sent: false };
  const onSent = (): void => {
    seen.sent = true;
    options.onSent?.();
  };
  try {
    return { reply: await send({ ...options, onSent }) };
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    // A standby that has lost its leader names the one that it last knew, and has done nothing. So does a load balancer.
    const turnedAway = error.code === 'server-redirect' && isCluster;
    const isUnreachable = error.code === 'server-unreachable' || error.code === 'server-timeout';
    if (turnedAway || (isUnreachable && (repeatable || !seen.sent))) return { fault: error };
    throw error;
  }
}

/** Sealed, behind the leader, or a standby that knows nobody to pass a request on to: nothing was done. */
function isAway(reply: Reply): boolean {
  return reply.status === 503 || reply.status === 412 || knowsNoLeader(reply);
}
