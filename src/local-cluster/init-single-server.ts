import { isQuorateError, QuorateError } from '../core/errors.ts';
import type { Peer, PeerSession } from '../vault/cluster/peer.ts';

/** Time that a single temporary server may take to become active after it was unsealed. */
const READY_TIMEOUT_MS = 60_000;

/**
 * Initialises and unseals a single temporary server.
 * @returns a session with the only copy of its root token.
 */
export async function initialiseAndUnsealPeer(peer: Peer, signal: AbortSignal): Promise<PeerSession> {
  const initResponse = await peer.initialise({ shares: 1, threshold: 1, recovery: false }, { signal });
  try {
    const [share] = initResponse.shares;
    if (share === undefined)
      throw new QuorateError('server-response', 'the temporary server returned no unseal key share');
    await peer.unseal(share, { signal });
    const deadline = Date.now() + READY_TIMEOUT_MS;
    while (!(await isActiveNode(peer))) {
      if (Date.now() > deadline) throw new QuorateError('server-timeout', 'the temporary server did not become ready');
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    return peer.session(initResponse.rootToken);
  } finally {
    initResponse.raw.wipe();
    initResponse.rootToken.wipe();
    for (const share of initResponse.shares) share.wipe();
  }
}

async function isActiveNode(peer: Peer): Promise<boolean> {
  try {
    return (await peer.leader()).isSelf;
  } catch (error) {
    if (isQuorateError(error, 'sealed')) return false;
    throw error;
  }
}
