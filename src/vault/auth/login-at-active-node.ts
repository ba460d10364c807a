import { setTimeout as pause } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { openClusterSession } from '../cluster/cluster-session.ts';
import { findLeader } from '../cluster/find-leader.ts';
import type { Peer } from '../cluster/peer.ts';
import { CONNECT_TIMEOUT_MS } from '../http/retry-transient.ts';
import type { ClusterLoginResult, LoginResult } from './login-request.ts';

/** An election takes a second or two. */
const ELECTION_TIMEOUT_MS = 15_000;
const ELECTION_POLL_INTERVAL_MS = 500;

/**
 * Logs in to a cluster's active node. If no peer claims to be active, uses the first reachable, unsealed peer, which
 * forwards requests that it cannot serve. Retries during an election.
 * @throws QuorateError as `logInAt`; the last peer's error if no peer responds.
 */
export async function loginAtActiveNode(
  peers: readonly Peer[],
  logInAt: (peer: Peer) => Promise<LoginResult>,
  signal: AbortSignal,
): Promise<ClusterLoginResult> {
  const startedAt = Date.now();
  for (;;) {
    const errors: QuorateError[] = [];
    for (const peer of await sortLeaderFirst(peers, signal)) {
      try {
        const login = await logInAt(peer);
        return { ...login, session: openClusterSession(login.session, peers) };
      } catch (error) {
        if (!isUnavailableError(error)) throw error;
        errors.push(error);
      }
    }
    // A standby that has lost its leader redirects. With a single peer, a redirect may come from a load balancer.
    const isElectionInProgress = errors.some(
      ({ code }) => code === 'not-ready' || (code === 'server-redirect' && peers.length > 1),
    );
    const isUnreachable = errors.every(({ code }) => code === 'server-unreachable');
    if (
      Date.now() - startedAt >=
      (isElectionInProgress ? ELECTION_TIMEOUT_MS : isUnreachable ? CONNECT_TIMEOUT_MS : 0)
    ) {
      throw errors.at(-1) ?? new QuorateError('cluster-unknown', 'the cluster has no peers');
    }
    await pause(ELECTION_POLL_INTERVAL_MS, undefined, { signal }).catch(() => {
      throw new QuorateError('cancelled', 'cancelled while the cluster elects a leader');
    });
  }
}

async function sortLeaderFirst(peers: readonly Peer[], signal: AbortSignal): Promise<readonly Peer[]> {
  const { leader } = peers.length > 1 ? await findLeader(peers, signal) : {};
  return leader === undefined ? peers : [leader, ...peers.filter((one) => one !== leader)];
}

const UNAVAILABLE_CODES = new Set<string>(['server-unreachable', 'sealed', 'not-ready', 'server-redirect']);

function isUnavailableError(error: unknown): error is QuorateError {
  return isQuorateError(error) && UNAVAILABLE_CODES.has(error.code);
}
