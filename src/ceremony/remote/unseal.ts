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
} from '../cluster/peer-status.ts';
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
import { mayShareCountTowardThreshold, type CustodianReceiptBody } from './custodian-receipt.ts';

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
  const all = [...peers, ...(options.absent ?? [])].map(({ peer }) => peer);
  const survey = (): Promise<readonly PeerStatus[]> => fetchPeerStatuses(all, { signal: run.signal });
  let stopped = false;
  // Peers that reached their threshold and began to join. They get no further invitation.
  const opening = new Set<string>();
  for (let waited = 0; !stopped;) {
    const surveys = await survey();
    const sealed = surveys.filter(
      ({ peer, state, seal }) =>
        state === 'sealed' &&
        !opening.has(peer.name) &&
        seal !== undefined &&
        !isRemovedFromRaft({ seal }) &&
        wants(seal) === undefined,
    );
    if (sealed.length === 0) {
      // Wait only for peers that this ceremony has seen. Those unreachable from the start are reported as failures.
      const joining = surveys.some(
        ({ peer, state }) => state === 'uninitialised' && peers.some((one) => one.peer === peer),
      );
      if (!joining || waited > RAFT_JOIN_TIMEOUT_MS) break;
      await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
      waited += POLL_INTERVAL_MS;
      continue;
    }
    const names = sealed.map(({ peer }) => peer.name);
    const { kind, receipts } = await collectRemoteShares(run, remote, {
      task: { give: 'unseal', nonce: await chooseUnsealNonce(run, sealed), peers: names },
      set,
      look: createUnsealProgressPoller(survey, names, RAFT_JOIN_TIMEOUT_MS),
    }).catch(async (error: unknown) => {
      if (isQuorateError(error, 'deadline-passed')) await resetUnsealProgress(run, sealed);
      throw error;
    });
    if (kind === 'fell') {
      await run.record({ event: 'share.refused', reason: 'shares-wrong' });
      run.people.say('  The submitted shares did not unseal the peers; unseal progress was reset.');
    }
    if (kind === 'over') {
      for (const { peer, answer } of receipts.flatMap(({ said }) => said)) if (answer === 'opening') opening.add(peer);
    }
    stopped = kind === 'nobody';
  }
  const surveys = await survey();
  await reportSurplusShares(run, surveys);
  return surveys.filter((one) => !isPeerUnsealed(one)).map((one) => describeStillSealedPeer(one, wants, opening));
}

/**
 * Reports surplus shares. A share that reaches a joining peer stays in its memory, and an unsealed peer refuses a
 * reset.
 */
async function reportSurplusShares(run: CeremonyContext, surveys: readonly PeerStatus[]): Promise<void> {
  for (const { peer } of surveys.filter((one) => isPeerUnsealed(one) && (one.seal?.progress ?? 0) > 0)) {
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
  const standing = findResumableOperationNonce(run, 'unseal');
  const counted = Math.max(...sealed.map(({ seal }) => seal?.progress ?? 0));
  if (standing !== undefined && counted > 0) {
    const kept = (await loadCustodianReceiptsFromRecord(run)).filter(
      (one) => one.nonce === standing && mayShareCountTowardThreshold(one),
    );
    if (kept.length <= counted) return standing;
    run.people.say(
      '  The peers count fewer submitted shares than the custodians reported. All shares must be submitted again to the sealed peers.',
    );
  }
  return randomBytes(16).toString('hex');
}

function describeStillSealedPeer(
  survey: PeerStatus,
  wants: ShareCountCheck,
  opening: ReadonlySet<string>,
): UnsealFailure {
  const { peer, state, seal } = survey;
  if (isRemovedFromRaft(survey)) return { peer: peer.name, why: describePeerState(survey), cause: 'removed' };
  if (state === 'sealed' && opening.has(peer.name))
    return { peer: peer.name, why: RAFT_JOIN_STALLED_MESSAGE, cause: 'join-stalled' };
  const odd = state === 'sealed' && seal !== undefined ? wants(seal) : undefined;
  return odd === undefined
    ? { peer: peer.name, why: describePeerState(survey) }
    : { peer: peer.name, why: odd, otherShares: true };
}

/**
 * Returns a poller that reports `over` when all named peers are unsealed, or some remain sealed `patience` milliseconds
 * after enough shares were submitted.
 */
export function createUnsealProgressPoller(
  survey: () => Promise<readonly PeerStatus[]>,
  names: readonly string[],
  patience: number,
): (held: readonly CustodianReceiptBody[]) => Promise<ShareCollectionStatus> {
  let [top, receipts, last] = [0, 0, Date.now()];
  return async (held) => {
    const asked = (await survey()).filter(({ peer }) => names.includes(peer.name));
    const needed = Math.max(...asked.map(({ seal }) => seal?.threshold ?? 0));
    const progress = Math.max(0, ...asked.map((one) => (isPeerUnsealed(one) ? needed : (one.seal?.progress ?? 0))));
    // A joining Raft follower reports 0 after its last share, so only a receipt shows that a set was rejected.
    const counted = Math.max(top, progress);
    const given = held.filter(mayShareCountTowardThreshold).length;
    if (counted > top || given > receipts) last = Date.now();
    [top, receipts] = [counted, given];
    // A restarted peer has lost its unseal progress, and needs another invitation.
    const stuck = given >= needed && Date.now() - last > patience;
    return {
      counted,
      needed,
      over: asked.every(isPeerUnsealed) || stuck,
      peers: asked.map((one) => ({ name: one.peer.name, status: describePeerState(one) })),
    };
  };
}
