import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isQuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import {
  describePeerState,
  isPeerUnsealed,
  isRemovedFromRaft,
  type PeerStatus,
  fetchPeerStatuses,
} from '../../ceremony-protocol/cluster/peer-status.ts';
import {
  resetUnsealProgress,
  type UnsealFailure,
  type SealedPeer,
  type UnsealOptions,
  type ShareCountCheck,
} from '../unseal/peer-unseal-state.ts';
import { RAFT_JOIN_STALLED_MESSAGE, RAFT_JOIN_TIMEOUT_MS } from '../unseal/wait-for-peers.ts';
import type { RemoteCustodians } from './remote-custodians-interface.ts';
import { collectRemoteShares, type ShareCollectionStatus } from './collect-shares.ts';
import { findResumableOperationNonce } from './create-invitation.ts';
import { loadCustodianReceiptsFromRecord } from './custodian-receipt-store.ts';
import {
  wasSharePossiblyAccepted,
  type CustodianReceiptBody,
} from '../../ceremony-protocol/messages/custodian-receipt.ts';

const POLL_INTERVAL_MS = 500;

/**
 * Has remote custodians submit their shares directly to every sealed peer. Peers that appear later (a Raft peer joins
 * once the first is unsealed) get another invitation.
 */
export async function unsealRemotely(
  run: CeremonyContext,
  remote: RemoteCustodians,
  peers: readonly SealedPeer[],
  options: UnsealOptions,
): Promise<readonly UnsealFailure[]> {
  const { set, wants = () => undefined } = options;
  const allPeers = [...peers, ...(options.absent ?? [])].map(({ peer }) => peer);
  const fetchStatuses = (): Promise<readonly PeerStatus[]> => fetchPeerStatuses(allPeers, { signal: run.signal });
  let stopped = false;
  // Peers that reached their threshold and began to join. They get no further invitation.
  const joiningPeers = new Set<string>();
  for (let waitedMs = 0; !stopped;) {
    const statuses = await fetchStatuses();
    const sealed = statuses.filter(
      ({ peer, state, seal }) =>
        state === 'sealed' &&
        !joiningPeers.has(peer.name) &&
        seal !== undefined &&
        !isRemovedFromRaft({ seal }) &&
        wants(seal) === undefined,
    );
    if (sealed.length === 0) {
      // Wait only for peers that this ceremony has seen. Those unreachable from the start are reported as failures.
      const hasUninitialisedPeer = statuses.some(
        ({ peer, state }) => state === 'uninitialised' && peers.some((one) => one.peer === peer),
      );
      if (!hasUninitialisedPeer || waitedMs > RAFT_JOIN_TIMEOUT_MS) break;
      await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
      waitedMs += POLL_INTERVAL_MS;
      continue;
    }
    const names = sealed.map(({ peer }) => peer.name);
    const { kind, receipts } = await collectRemoteShares(run, remote, {
      task: { give: 'unseal', nonce: await chooseUnsealNonce(run, sealed), peers: names },
      set,
      look: createUnsealProgressPoller(fetchStatuses, names, RAFT_JOIN_TIMEOUT_MS),
    }).catch(async (error: unknown) => {
      if (isQuorateError(error, 'deadline-passed')) await resetUnsealProgress(run, sealed);
      throw error;
    });
    if (kind === 'fell') {
      await run.record({ event: 'share.refused', reason: 'shares-wrong' });
      run.people.say('  The submitted shares did not unseal the peers; unseal progress was reset.');
    }
    if (kind === 'over') {
      for (const { peer, answer } of receipts.flatMap(({ said }) => said))
        if (answer === 'opening') joiningPeers.add(peer);
    }
    stopped = kind === 'nobody';
  }
  const surveys = await fetchStatuses();
  await reportSurplusShares(run, surveys);
  return surveys.filter((one) => !isPeerUnsealed(one)).map((one) => describeStillSealedPeer(one, wants, joiningPeers));
}

/**
 * Reports surplus shares. A share that reaches a joining peer stays in its memory, and an unsealed peer refuses a
 * reset.
 */
async function reportSurplusShares(run: CeremonyContext, statuses: readonly PeerStatus[]): Promise<void> {
  for (const { peer } of statuses.filter((one) => isPeerUnsealed(one) && (one.seal?.progress ?? 0) > 0)) {
    const text = `${peer.name} is unsealed but still holds a surplus share in memory: restart it to clear the share`;
    await run.record({ event: 'note', text });
    run.people.say(`  ${text}`);
  }
}

/**
 * Reuses the nonce from before an interruption if the servers still count all shares in its receipts; else makes a new
 * one.
 */
async function chooseUnsealNonce(run: CeremonyContext, sealed: readonly PeerStatus[]): Promise<string> {
  const previousNonce = findResumableOperationNonce(run, 'unseal');
  const counted = Math.max(...sealed.map(({ seal }) => seal?.progress ?? 0));
  if (previousNonce !== undefined && counted > 0) {
    const receipts = (await loadCustodianReceiptsFromRecord(run)).filter(
      (one) => one.nonce === previousNonce && wasSharePossiblyAccepted(one),
    );
    if (receipts.length <= counted) return previousNonce;
    run.people.say(
      '  The peers count fewer submitted shares than the custodians reported. All shares must be submitted again to the sealed peers.',
    );
  }
  return randomBytes(16).toString('hex');
}

function describeStillSealedPeer(
  status: PeerStatus,
  wants: ShareCountCheck,
  joiningPeers: ReadonlySet<string>,
): UnsealFailure {
  const { peer, state, seal } = status;
  if (isRemovedFromRaft(status)) return { peer: peer.name, why: describePeerState(status), cause: 'removed' };
  if (state === 'sealed' && joiningPeers.has(peer.name))
    return { peer: peer.name, why: RAFT_JOIN_STALLED_MESSAGE, cause: 'join-stalled' };
  const mismatch = state === 'sealed' && seal !== undefined ? wants(seal) : undefined;
  return mismatch === undefined
    ? { peer: peer.name, why: describePeerState(status) }
    : { peer: peer.name, why: mismatch, otherShares: true };
}

/**
 * Returns a poller that reports `over` when all named peers are unsealed, or some remain sealed `timeoutMs` milliseconds
 * after enough shares were submitted.
 */
export function createUnsealProgressPoller(
  fetchStatuses: () => Promise<readonly PeerStatus[]>,
  names: readonly string[],
  timeoutMs: number,
): (received: readonly CustodianReceiptBody[]) => Promise<ShareCollectionStatus> {
  let [maxCounted, receiptCount, lastProgressAt] = [0, 0, Date.now()];
  return async (received) => {
    const statuses = (await fetchStatuses()).filter(({ peer }) => names.includes(peer.name));
    const needed = Math.max(...statuses.map(({ seal }) => seal?.threshold ?? 0));
    const progress = Math.max(0, ...statuses.map((one) => (isPeerUnsealed(one) ? needed : (one.seal?.progress ?? 0))));
    // A joining Raft follower reports 0 after its last share, so only a receipt shows that a set was rejected.
    const counted = Math.max(maxCounted, progress);
    const submitted = received.filter(wasSharePossiblyAccepted).length;
    if (counted > maxCounted || submitted > receiptCount) lastProgressAt = Date.now();
    [maxCounted, receiptCount] = [counted, submitted];
    // A restarted peer has lost its unseal progress, and needs another invitation.
    const isStalled = submitted >= needed && Date.now() - lastProgressAt > timeoutMs;
    return {
      counted,
      needed,
      over: statuses.every(isPeerUnsealed) || isStalled,
      peers: statuses.map((one) => ({ name: one.peer.name, status: describePeerState(one) })),
    };
  };
}
