import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';
import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { tryFetchSealStatus, fetchClusterStatus } from '../cluster/peer-status.ts';
import { unsealPeers } from '../unseal/unseal-peers.ts';
import { waitForRaftReplication } from './wait-for-replication.ts';
import { getCurrentRotationAttempt } from './attempt-state.ts';
import { runShareDrill } from './test-shares-with-trial-rekey.ts';
import { createNoValidSharesError } from './find-valid-shares.ts';
import { getNewShareSet, type RotationPlan } from './plan.ts';
import { tryShareSetsOnSealedPeers, unsealAfterCrash } from './unseal-after-crash.ts';
import { getCurrentShareSet, type ShareSet } from '../quorum/share-set.ts';
import { findRecordedChecks } from '../record/events.ts';
import { performManualStep } from '../engine/manual-steps.ts';

const RESTART_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 500;
const MAX_RESTART_PROMPTS = 5;
const STATUS_TIMEOUT_MS = 5000;
const COLD = 'cold';

/** The proof that counts: a peer that knows nothing but its disk opens with the new shares. */
export function createVerifyKeyByRestartStep(plan: RotationPlan): CeremonyStep {
  const which = plan.cold ?? 'one standby';
  return {
    id: 'cold',
    title: `restart ${which} and unseal it with the new shares`,
    who: 'administrator, custodians',
    done: isNewKeyVerified,
    run: (run) => coldUnseal(run, plan),
  };
}

/** A restart does not need recovery shares: a drill with them is the proof. */
export function createTestNewSharesStep(plan: RotationPlan): CeremonyStep {
  return {
    id: 'live',
    title: 'verify the new shares in a drill',
    who: 'custodians',
    done: isNewKeyVerified,
    async run(run) {
      const { givers } = await runShareDrill(run, plan.purpose, getNewShareSet(run, plan));
      await recordNewKeyVerified(run, `the server accepted the new shares of ${givers.join(', ')} in a drill`);
    },
  };
}

/** Whether a restarted peer has shown that what is new opens it. */
export function isNewKeyVerified(run: CeremonyContext): boolean {
  return findRecordedChecks(getCurrentRotationAttempt(run.events)?.events ?? [], COLD).some(({ ok }) => ok);
}

/** Records that proof. */
export function recordNewKeyVerified(run: CeremonyContext, finding: string): Promise<void> {
  return run.record({ event: 'check', code: COLD, ok: true, finding: finding.slice(0, 390) });
}

/**
 * After a crash of all peers since the last call, what they know is from their disks alone: opened with the new shares
 * and no others, they are the proof.
 * @throws QuorateError `outcome-unknown` when the new shares open none.
 */
export async function unsealAfterCrashWithNewShares(run: CeremonyContext, fresh: ShareSet): Promise<void> {
  const crashed = await unsealAfterCrash(run, [fresh]);
  if (crashed === 'refused') throw createNoValidSharesError(run);
  if (crashed !== 'opened') return;
  await recordNewKeyVerified(
    run,
    'all peers were down, and those that are back were unsealed with only the new shares',
  );
  run.people.say('  verified by unsealing after a crash: the NEW shares are valid');
}

/**
 * After it took effect, a peer that went down wants the new shares, which no roster outside of this ceremony has yet;
 * when all did, nobody leads before. A peer that opens so knew nothing but its disk.
 */
export async function unsealPeersWithNewShares(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  const fresh = getNewShareSet(run, plan);
  await unsealAfterCrashWithNewShares(run, fresh);
  if (plan.namespace !== undefined) return;
  const opened = await tryShareSetsOnSealedPeers(run, [fresh, getCurrentShareSet(run, 'the old shares')]);
  const byNew = [...opened].flatMap(([name, set]) => (set === fresh.name ? [name] : []));
  if (byNew.length === 0 || isNewKeyVerified(run)) return;
  await recordNewKeyVerified(run, `${byNew.join(', ')} was sealed, then unsealed with only the new shares`);
}

async function coldUnseal(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  await unsealAfterCrashWithNewShares(run, getNewShareSet(run, plan));
  await waitForRaftReplication(run, false);
  if (isNewKeyVerified(run)) return;
  const peer = await choosePeerToRestart(run, plan);
  const seal = await sealedPeer(run, peer);
  const set = getNewShareSet(run, plan);
  if (seal.threshold !== plan.threshold || seal.shares !== plan.shares) {
    throw new QuorateError(
      'not-ready',
      `${peer.name} requires ${seal.threshold} of ${seal.shares} shares: it missed the rotation`,
      { hint: 'Unseal the peer with the old shares, wait until it has caught up, then resume.' },
    );
  }
  const [still] = await unsealPeers(run, [{ peer, seal }], { set });
  if (still !== undefined) {
    throw new QuorateError('not-ready', `${still.peer}: ${still.why}`, {
      hint: 'Resume the ceremony with more shares.',
    });
  }
  await recordNewKeyVerified(run, `${peer.name} was restarted, then unsealed with only the new shares`);
  run.people.say(`  verified by restarting and unsealing ${peer.name}: the NEW shares are valid`);
}

/** The script's peer; else one that is sealed already, by an interruption of this step; else a standby. */
export async function choosePeerToRestart(run: CeremonyContext, plan: Pick<RotationPlan, 'cold'>): Promise<Peer> {
  const surveys = await fetchClusterStatus(run);
  const named = plan.cold === undefined ? undefined : surveys.find(({ peer }) => peer.name === plan.cold);
  const sealed = surveys.find(({ state }) => state === 'sealed');
  const standby = surveys.findLast(({ state }) => state === 'standby');
  const chosen = named ?? sealed ?? standby ?? surveys[0];
  if (chosen === undefined) throw new QuorateError('bug', 'the cluster has no peers');
  return chosen.peer;
}

/** People restart it; quorate sees for itself that it is sealed. */
async function sealedPeer(run: CeremonyContext, peer: Peer): Promise<SealStatus> {
  for (let asked = 0; asked < MAX_RESTART_PROMPTS; asked += 1) {
    const seal = await tryFetchSealStatus(peer, { signal: run.signal, timeout: STATUS_TIMEOUT_MS });
    if (seal?.sealed === true) return seal;
    const say = `Restart the server of ${peer.name}, and no other, and leave it sealed.`;
    await performManualStep(run, say, { task: { action: 'restart', peer: peer.name } });
    const deadline = Date.now() + RESTART_TIMEOUT_MS;
    while (Date.now() < deadline) {
      const now = await tryFetchSealStatus(peer, { signal: run.signal, timeout: STATUS_TIMEOUT_MS });
      if (now?.sealed === true && now.initialised) return now;
      // Still open: it was not restarted.
      if (now?.sealed === false && Date.now() > deadline - RESTART_TIMEOUT_MS + 5000) break;
      await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
    }
    run.people.say(`  ${peer.name} is not sealed.`);
  }
  throw new QuorateError('not-ready', `${peer.name} was not restarted`, {
    hint: 'Restart the peer and resume the ceremony.',
  });
}
