import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { findLeader } from './find-leader.ts';
import type {
  VaultRequestOptions,
  ClusterSession,
  HttpMethod,
  Peer,
  ReplicationIndex,
  VaultResponse,
  PeerSession,
} from './peer.ts';
import { createVaultRequestHelpers } from './peer-session.ts';
import { isNoActiveNodeResponse } from '../responses/errors.ts';
import { retryTransientErrors } from '../http/retry-transient.ts';

/** An election takes a second or two, and longer if a machine was lost. */
const ELECTION_TIMEOUT_MS = 15_000;
const ELECTION_POLL_INTERVAL_MS = 250;
/** How long the result of a leader lookup is trusted. */
const LEADER_CACHE_TTL_MS = 1000;

/** The routing state of a cluster's requests, shared by all tokens and namespaces of a command. */
interface ClusterRouting {
  readonly peers: readonly Peer[];
  readonly progress: ReplicationIndex;
  peer: Peer;
  /** Local time of the last leader lookup. */
  leaderCheckedAtMs: number;
}

/**
 * Wraps a session on one peer as a `ClusterSession`.
 * @param login closed when the returned session is closed.
 * @param peers the cluster's peers, including `login.peer`, which is presumed to be the active node.
 */
export function openClusterSession(login: PeerSession, peers: readonly Peer[]): ClusterSession {
  return createRoutedSession({ peers, progress: {}, peer: login.peer, leaderCheckedAtMs: Date.now() }, login);
}

function createRoutedSession(routing: ClusterRouting, login: PeerSession): ClusterSession {
  const logins = new Map([[login.peer, login]]);
  const sessionAt = (peer: Peer): PeerSession => {
    const peerSession = logins.get(peer) ?? login.at(peer);
    logins.set(peer, peerSession);
    return peerSession;
  };
  const createScopedSession = (scope: (session: PeerSession) => PeerSession): ClusterSession => {
    const currentSession = (): PeerSession => scope(sessionAt(routing.peer));
    const request = (
      method: HttpMethod,
      path: string,
      body?: unknown,
      options: VaultRequestOptions = {},
    ): Promise<VaultResponse> => {
      const keyedOptions = { ...options, idempotencyKey: options.idempotencyKey ?? randomUUID() };
      const send = (): Promise<VaultResponse> =>
        sendToActiveNode(routing, method, keyedOptions, (sendOptions) =>
          currentSession().request(method, path, body, sendOptions),
        );
      return (options.repeatable ?? isRead(method)) ? retryTransientErrors(send, options) : send();
    };
    return {
      get peer() {
        return routing.peer;
      },
      ...createVaultRequestHelpers(() => routing.peer.name, request),
      download: (path, sink, options) => currentSession().download(path, sink, options),
      upload: (path, source, options) => currentSession().upload(path, source, options),
      inNamespace: (namespace) => createScopedSession((session) => session.inNamespace(namespace)),
      at: (peer) => login.at(peer),
      withToken: (token) => createRoutedSession(routing, routing.peer.session(token)),
      async atOthers(method, path, body, options) {
        const others = routing.peers.filter((peer) => peer !== routing.peer);
        const requests = others.map((peer) => scope(sessionAt(peer)).request(method, path, body, options));
        const outcomes = await Promise.allSettled(requests);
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
  return createScopedSession((session) => session);
}

const isRead = (method: HttpMethod): boolean => method === 'GET' || method === 'LIST';

/** Sends a request to the active node, following leader changes. */
async function sendToActiveNode(
  routing: ClusterRouting,
  method: HttpMethod,
  options: VaultRequestOptions,
  send: (options: VaultRequestOptions) => Promise<VaultResponse>,
): Promise<VaultResponse> {
  const { peers } = routing;
  const { signal } = options;
  const repeatable = options.repeatable ?? isRead(method);
  const refreshLeader = async (): Promise<{ readonly moved: boolean; readonly elects: boolean }> => {
    const { leader, hopeful } = await findLeader(
      [routing.peer, ...peers.filter((one) => one !== routing.peer)],
      signal,
    );
    routing.leaderCheckedAtMs = Date.now();
    const moved = leader !== undefined && leader !== routing.peer;
    if (moved) routing.peer = leader;
    return { moved, elects: leader === undefined && hopeful };
  };
  if (
    peers.length > 1 &&
    !(isRead(method) && repeatable) &&
    Date.now() - routing.leaderCheckedAtMs > LEADER_CACHE_TTL_MS
  )
    await refreshLeader();
  let waitedMs = 0;
  for (let leaderChanges = 0; ;) {
    const outcome = await attemptRequest(
      { ...options, progress: routing.progress },
      repeatable,
      peers.length > 1,
      send,
    );
    if ('reply' in outcome && !isUnavailableResponse(outcome.reply)) return outcome.reply;
    const isLeaderless = 'reply' in outcome && isNoActiveNodeResponse(outcome.reply);
    const { moved, elects } =
      isLeaderless || peers.length > 1 ? await refreshLeader() : { moved: false, elects: false };
    if (moved && leaderChanges < 2 * peers.length) {
      leaderChanges += 1;
      continue;
    }
    // Unless an election is in progress, the outcome is final.
    if (
      !(elects || isLeaderless) ||
      waitedMs >= Math.min(ELECTION_TIMEOUT_MS, options.timeout ?? ELECTION_TIMEOUT_MS)
    ) {
      if ('reply' in outcome) return outcome.reply;
      throw outcome.error;
    }
    await pause(ELECTION_POLL_INTERVAL_MS, undefined, { signal }).catch(() => {
      throw new QuorateError('cancelled', 'cancelled while the cluster elects a leader');
    });
    waitedMs += ELECTION_POLL_INTERVAL_MS;
  }
}

/** A response, or the error of a request that had no effect or is safe to resend. */
type Outcome = { readonly reply: VaultResponse } | { readonly error: QuorateError };

async function attemptRequest(
  options: VaultRequestOptions,
  repeatable: boolean,
  isCluster: boolean,
  send: (options: VaultRequestOptions) => Promise<VaultResponse>,
): Promise<Outcome> {
  const state = { sent: false };
  const onSent = (): void => {
    state.sent = true;
    options.onSent?.();
  };
  try {
    return { reply: await send({ ...options, onSent }) };
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    // A standby that has lost its leader redirects to the last known one without executing the request. So does a load
    // balancer.
    const isRedirected = error.code === 'server-redirect' && isCluster;
    const isUnreachable = error.code === 'server-unreachable' || error.code === 'server-timeout';
    if (isRedirected || (isUnreachable && (repeatable || !state.sent))) return { error };
    throw error;
  }
}

/**
 * Reports whether the request was not executed because the peer is sealed, lags behind or has no active node to forward
 * to.
 */
function isUnavailableResponse(response: VaultResponse): boolean {
  return response.status === 503 || response.status === 412 || isNoActiveNodeResponse(response);
}
