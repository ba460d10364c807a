import { QuorateError } from '../../core/errors.ts';
import type { SealStatus } from '../../vault/cluster/peer.ts';
import type { SubmittedShare } from '../shares/share-prompt.ts';
import { type CeremonyContext, overrideCeremonyContext, type CeremonyStep } from '../engine/ceremony-kind.ts';
import { withActivePeerSession } from '../../ceremony-protocol/cluster/active-node.ts';
import type { ShareInput } from '../people/participant-prompts.ts';
import { encodeShareAsHex } from '../../ceremony-protocol/shares/share.ts';
import { selectPeersToUnseal, waitForNamespaceStandbys } from '../unseal/select-peers.ts';
import { unsealPeers } from '../unseal/unseal-peers.ts';
import { waitForRaftReplication } from './wait-for-replication.ts';
import { isNewKeyVerified, recordNewKeyVerified } from './verify-by-restart.ts';
import { runShareDrill } from './test-shares-with-trial-rekey.ts';
import { getNewShareSet, type RotationPlan } from './plan.ts';
import { collectSharesLocally } from '../quorum/collect-shares-locally.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { pollUntil } from '../../core/retry.ts';

const FOLLOWER_TIMEOUT_MS = 60_000;
const SEAL_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 250;

/**
 * Verifies a namespace's new shares by sealing the namespace and unsealing it with them. A restart would prove nothing:
 * a standby follows the leader into the namespace without shares (OpenBao 2.7.2). The shares are collected and tested
 * in a drill first, so the namespace is sealed only briefly.
 */
export function createNamespaceUnsealCheckStep(plan: RotationPlan, namespace: string): CeremonyStep {
  return {
    id: 'cold',
    title: `check the new shares in a drill, then seal ${namespace} and unseal it with them`,
    who: 'custodians',
    done: isNewKeyVerified,
    run: (run) => sealAndUnsealNamespace(run, plan, namespace),
  };
}

async function sealAndUnsealNamespace(run: CeremonyContext, plan: RotationPlan, namespace: string): Promise<void> {
  const set = getNewShareSet(run, plan);
  const shares: SubmittedShare[] = [];
  try {
    // If the namespace is already sealed, this step was interrupted: continue with the unseal.
    if ((await selectPeersToUnseal(run, await fetchClusterStatus(run))).sealed.length === 0) {
      await waitForRaftReplication(run, true);
      // Remote custodians keep their shares; taking part in the drill shows that they are available.
      const isLocal = run.remote === undefined;
      if (
        isLocal &&
        (await collectSharesLocally(run, set, plan.threshold, (one) => shares.push(one))).size < plan.threshold
      ) {
        throw new QuorateError('ceremony-interrupted', 'too few new shares were entered; nothing was sealed', {
          hint: 'Resume the ceremony when enough custodians are present.',
        });
      }
      const { opens } = await runShareDrill(withReplayedShares(run, shares), plan.purpose, set, {
        plan,
        refusalIsAnswer: true,
      });
      if (!opens) {
        throw new QuorateError('shares-wrong', `the server rejected the new shares, so ${namespace} was not sealed`, {
          hint: 'Do not seal or restart anything, and keep both sets of shares. Resume the ceremony.',
        });
      }
      await seal(run, namespace);
    }
    await unseal(withReplayedShares(run, shares), set, plan, namespace);
  } finally {
    for (const { share } of shares.splice(0)) share.bytes.wipe();
  }
  await recordNewKeyVerified(run, `${namespace} was sealed, then unsealed with only the new shares`);
  run.people.say(`  verified by sealing and unsealing ${namespace}: the NEW shares are valid`);
  const [lagging] = await waitForNamespaceStandbys(run, FOLLOWER_TIMEOUT_MS);
  if (lagging === undefined) return;
  throw new QuorateError('not-ready', `${lagging.peer}: ${lagging.why}`, {
    hint: 'Find out why the peer does not follow the leader, fix it, then resume the ceremony.',
  });
}

/** Returns a context that answers share prompts from `shares`, in order, and then asks the custodians. */
function withReplayedShares(run: CeremonyContext, shares: readonly SubmittedShare[]): CeremonyContext {
  const remaining = [...shares];
  const nextShare: CeremonyContext['people']['nextShare'] = async (request): Promise<ShareInput | null> => {
    const next = remaining.shift();
    return next === undefined ? run.people.nextShare(request) : { text: encodeShareAsHex(next.share) };
  };
  return overrideCeremonyContext(run, { people: { nextShare } });
}

async function seal(run: CeremonyContext, namespace: string): Promise<void> {
  await run.record({ event: 'note', text: `sealing ${namespace} to test the new shares` });
  await withActivePeerSession(run, async (session) => {
    const { peer } = session;
    const { status } = await session.inNamespace('').request('POST', peer.sealPath, {});
    await run.record({ event: 'write', peer: peer.name, request: `POST ${peer.sealPath}`, fields: [], status });
    const { signal } = run;
    const fetchStatus = (): Promise<SealStatus> => peer.sealStatus({ signal });
    const isSealed = ({ sealed }: SealStatus): boolean => sealed;
    if (
      isSealed(
        await pollUntil(fetchStatus, isSealed, { timeoutMs: SEAL_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal }),
      )
    )
      return;
    throw new QuorateError('not-ready', `${namespace} is still unsealed (status ${status})`, {
      hint: `Grant the ceremony token update on ${peer.sealPath}, then resume the ceremony.`,
    });
  });
}

async function unseal(run: CeremonyContext, set: ShareSet, plan: RotationPlan, namespace: string): Promise<void> {
  const { sealed, away } = await selectPeersToUnseal(run, await fetchClusterStatus(run));
  for (const { seal: status } of sealed) {
    if (status.threshold === plan.threshold && status.shares === plan.shares) continue;
    const counts = `${status.threshold} of ${status.shares}`;
    throw new QuorateError('not-ready', `${namespace} still requires ${counts} shares, as before the rotation`, {
      hint: `Run quorate unseal --namespace ${namespace} with the old shares. Then resume the ceremony.`,
    });
  }
  const [failure] = await unsealPeers(run, sealed, { set, absent: away });
  if (failure === undefined) return;
  throw new QuorateError('not-ready', `${namespace} is sealed: ${failure.why}`, {
    hint: 'Resume the ceremony with more of the new shares.',
  });
}
