import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { REMOVED_FROM_RAFT_MESSAGE, tryFetchSealStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { formatPeerNameList, type PeerUnsealState, type ShareCountCheck } from './peer-unseal-state.ts';
import { pollUntil } from '../../core/retry.ts';

/** Time that a Raft peer may take to join after the first peer is unsealed, with a margin for slow disks. */
export const RAFT_JOIN_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 250;
const RECHECK_TIMEOUT_MS = 2000;
/** Time to wait for a peer whose response to the last share was lost: it may be joining, or the shares were wrong. */
const LOST_RESPONSE_TIMEOUT_MS = 15_000;

/**
 * The diagnosis for a joining peer that does not unseal. If resubmitted, the correct shares would be rejected as wrong
 * (OpenBao 2.7.2). If restarted with the same data folder, the peer never responds to its last share (OpenBao 2.7.2,
 * Vault 2.0.1).
 */
export const RAFT_JOIN_STALLED_MESSAGE = `received its shares but is still sealed after ${RAFT_JOIN_TIMEOUT_MS / 1000} s. Check its log, and that the active node can reach its cluster port (usually 8201). A new peer must then start again with an empty data folder`;

/**
 * Polls a peer in the `away` state.
 * @returns whether it is reachable, sealed, and needs all its shares again.
 */
export async function recheckUnreachablePeer(
  run: CeremonyContext,
  target: PeerUnsealState,
  checkShareCounts: ShareCountCheck = () => undefined,
): Promise<boolean> {
  const isStalled = target.cause === 'join-stalled';
  if (target.state !== 'away' || (target.cause !== undefined && !isStalled)) return false;
  const seal = await probeSealStatus(run, target.peer);
  if (isStalled) {
    // The peer gets no further share, unless it was restarted with an empty data folder.
    if (seal === undefined || (seal.initialised && seal.sealed)) return false;
    target.cause = undefined;
    target.why = 'has not joined yet';
  }
  if (seal?.initialised !== true) return false;
  if (seal.removed === true) {
    target.why = REMOVED_FROM_RAFT_MESSAGE;
    target.cause = 'removed';
    return false;
  }
  const mismatch = seal.sealed ? checkShareCounts(seal) : undefined;
  if (mismatch !== undefined) {
    target.why = mismatch;
    target.otherShares = true;
    return false;
  }
  const { nonce, progress } = target.unseal.seal;
  const keptProgress = nonce !== '' && seal.nonce === nonce && seal.progress === progress;
  target.why = undefined;
  target.otherShares = undefined;
  target.unseal.seal = seal;
  target.state = seal.sealed ? 'sealed' : 'unsealed';
  const detail = !seal.sealed
    ? 'unsealed'
    : keptProgress
      ? 'and has kept its unseal progress'
      : 'and needs all shares again';
  run.people.say(`${target.peer.name} is reachable now, ${detail}.`);
  if (keptProgress) return false;
  target.counted.clear();
  return seal.sealed;
}

/** Waits for the peers that have received their last share to unseal. */
export async function waitUntilPeersUnsealed(run: CeremonyContext, targets: readonly PeerUnsealState[]): Promise<void> {
  const opening = targets.filter(({ state }) => state === 'opening');
  if (opening.length === 0) return;
  const [verb, possessive] = opening.length === 1 ? ['has', 'its'] : ['have', 'their'];
  await run.people.progress(
    `${formatPeerNameList(opening)} ${verb} ${possessive} shares and ${opening.length === 1 ? 'is' : 'are'} joining`,
    (update) =>
      Promise.all(
        opening.map(async (target) => {
          const timeoutMs = target.answered === false ? LOST_RESPONSE_TIMEOUT_MS : RAFT_JOIN_TIMEOUT_MS;
          const seal = await pollSeal(run, target.peer, timeoutMs, (one) => !one.sealed);
          applyUnsealResult(run, target, seal);
          const remaining = opening.filter(({ state }) => state === 'opening');
          if (remaining.length > 0) update(`waiting for ${formatPeerNameList(remaining)}`);
        }),
      ),
  );
}

function applyUnsealResult(run: CeremonyContext, target: PeerUnsealState, seal: SealStatus | undefined): void {
  if (seal !== undefined) {
    target.unseal.seal = seal;
    target.state = 'unsealed';
  } else if (target.answered === true) {
    target.state = 'away';
    target.cause = 'join-stalled';
    target.why = RAFT_JOIN_STALLED_MESSAGE;
  } else {
    // Progress 0 without a nonce is ambiguous: wrong shares, a reset and a joining follower all look the same.
    target.state = 'sealed';
    target.counted.clear();
    run.people.say(
      `${target.peer.name} did not unseal with these shares (its last response was lost); its progress restarts from zero.`,
    );
  }
}

/**
 * Waits until Raft peers have joined the initialised cluster. Each becomes `sealed` or `unsealed`, or `away` on
 * timeout.
 */
export async function waitUntilPeersJoinedRaft(
  run: CeremonyContext,
  targets: readonly PeerUnsealState[],
): Promise<void> {
  await run.people.progress(`waiting for ${formatPeerNameList(targets)} to join`, () =>
    Promise.all(
      targets.map(async (target) => {
        const seal = await pollSeal(run, target.peer, RAFT_JOIN_TIMEOUT_MS, (one) => one.initialised);
        if (seal === undefined) {
          target.state = 'away';
          target.why = `has not joined after ${RAFT_JOIN_TIMEOUT_MS / 1000} s; check retry_join in its configuration`;
          return;
        }
        target.unseal.seal = seal;
        target.state = seal.sealed ? 'sealed' : 'unsealed';
      }),
    ),
  );
}

function probeSealStatus(run: CeremonyContext, peer: Peer): Promise<SealStatus | undefined> {
  return tryFetchSealStatus(peer, { signal: run.signal, timeout: RECHECK_TIMEOUT_MS });
}

/** Returns the first seal status that `predicate` accepts, or undefined on timeout. */
async function pollSeal(
  run: CeremonyContext,
  peer: Peer,
  timeoutMs: number,
  predicate: (seal: SealStatus) => boolean,
): Promise<SealStatus | undefined> {
  const isSatisfied = (seal: SealStatus | undefined): boolean => seal !== undefined && predicate(seal);
  const seal = await pollUntil(() => probeSealStatus(run, peer), isSatisfied, {
    timeoutMs,
    intervalMs: POLL_INTERVAL_MS,
    signal: run.signal,
  });
  return isSatisfied(seal) ? seal : undefined;
}
