import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';
import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { tryFetchSealStatus, fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { unsealPeers } from '../unseal/unseal-peers.ts';
import { waitForRaftReplication } from './wait-for-replication.ts';
import { getCurrentRotationAttempt, NEW_KEY_VERIFIED_CHECK } from './attempt-state.ts';
import { runShareDrill } from './test-shares-with-trial-rekey.ts';
import { createNoValidSharesError } from './find-valid-shares.ts';
import { getNewShareSet, type RotationPlan } from './plan.ts';
import { tryShareSetsOnSealedPeers, unsealAfterCrash } from './unseal-after-crash.ts';
import { getCurrentShareSet, type ShareSet } from '../quorum/share-set.ts';
import { findRecordedChecks } from '../../record/events.ts';
import { performManualStep } from '../engine/manual-steps.ts';

const RESTART_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 500;
const MAX_RESTART_PROMPTS = 5;
const STATUS_TIMEOUT_MS = 5000;

/** Verifies the new shares conclusively, by unsealing a restarted peer that has only the data on its disk. */
export function createRestartTestStep(plan: RotationPlan): CeremonyStep {
  const target = plan.cold ?? 'one standby';
  return {
    id: 'cold',
    title: `restart ${target} and unseal it with the new shares`,
    who: 'administrator, custodians',
    done: isNewKeyVerified,
    run: (run) => restartAndUnseal(run, plan),
  };
}

/** Verifies new recovery shares with a drill, because a restart does not use them. */
export function createTestNewSharesStep(plan: RotationPlan): CeremonyStep {
  return {
    id: 'live',
    title: 'verify the new shares in a drill',
    who: 'custodians',
    done: isNewKeyVerified,
    async run(run) {
      const { givers } = await runShareDrill(run, plan.purpose, getNewShareSet(run, plan), { plan });
      await recordNewKeyVerified(run, `the server accepted the new shares of ${givers.join(', ')} in a drill`);
    },
  };
}

/** Reports whether the record shows that the new key of the current attempt was verified. */
export function isNewKeyVerified(run: CeremonyContext): boolean {
  return findRecordedChecks(getCurrentRotationAttempt(run.events)?.events ?? [], NEW_KEY_VERIFIED_CHECK).some(
    ({ ok }) => ok,
  );
}

/** Records that the new key was verified. */
export function recordNewKeyVerified(run: CeremonyContext, finding: string): Promise<void> {
  return run.record({ event: 'check', code: NEW_KEY_VERIFIED_CHECK, ok: true, finding: finding.slice(0, 390) });
}

/**
 * Unseals with the new shares if all peers have crashed since the final request. The peers then have only the data on
 * their disks, so success also verifies the new key.
 * @throws QuorateError `outcome-unknown` if the new shares unseal no peer.
 */
export async function unsealAfterCrashWithNewShares(run: CeremonyContext, newShares: ShareSet): Promise<void> {
  const outcome = await unsealAfterCrash(run, [newShares]);
  if (outcome === 'refused') throw createNoValidSharesError(run);
  if (outcome !== 'opened') return;
  await recordNewKeyVerified(
    run,
    'all peers were down, and only the new shares were used to unseal the restarted peers',
  );
  run.people.say('  verified by unsealing after a crash: the NEW shares are valid');
}

/**
 * Unseals peers that restarted after the rotation took effect. They need the new shares, which no roster outside this
 * ceremony lists yet; if all restarted, there is no leader until then. Unsealing such a peer also verifies the new key.
 */
export async function unsealPeersWithNewShares(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  const newShares = getNewShareSet(run, plan);
  await unsealAfterCrashWithNewShares(run, newShares);
  if (plan.namespace !== undefined) return;
  const setByPeer = await tryShareSetsOnSealedPeers(run, [newShares, getCurrentShareSet(run, 'the old shares')]);
  const unsealedWithNewShares = [...setByPeer].flatMap(([name, set]) => (set === newShares.name ? [name] : []));
  if (unsealedWithNewShares.length === 0 || isNewKeyVerified(run)) return;
  await recordNewKeyVerified(
    run,
    `${unsealedWithNewShares.join(', ')} was sealed, then unsealed with only the new shares`,
  );
}

async function restartAndUnseal(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  await unsealAfterCrashWithNewShares(run, getNewShareSet(run, plan));
  await waitForRaftReplication(run, false);
  if (isNewKeyVerified(run)) return;
  const peer = await choosePeerToRestart(run, plan);
  const seal = await promptForRestart(run, peer);
  const set = getNewShareSet(run, plan);
  if (seal.threshold !== plan.threshold || seal.shares !== plan.shares) {
    throw new QuorateError(
      'not-ready',
      `${peer.name} requires ${seal.threshold} of ${seal.shares} shares: it missed the rotation`,
      { hint: 'Unseal the peer with the old shares, wait until it has caught up, then resume.' },
    );
  }
  const [failure] = await unsealPeers(run, [{ peer, seal }], { set });
  if (failure !== undefined) {
    throw new QuorateError('not-ready', `${failure.peer}: ${failure.why}`, {
      hint: 'Resume the ceremony with more shares.',
    });
  }
  await recordNewKeyVerified(run, `${peer.name} was restarted, then unsealed with only the new shares`);
  run.people.say(`  verified by restarting and unsealing ${peer.name}: the NEW shares are valid`);
}

/** Chooses the peer named in the script, else one that an interruption left sealed, else a standby. */
export async function choosePeerToRestart(run: CeremonyContext, plan: Pick<RotationPlan, 'cold'>): Promise<Peer> {
  const statuses = await fetchClusterStatus(run);
  const named = plan.cold === undefined ? undefined : statuses.find(({ peer }) => peer.name === plan.cold);
  const sealed = statuses.find(({ state }) => state === 'sealed');
  const standby = statuses.findLast(({ state }) => state === 'standby');
  const chosen = named ?? sealed ?? standby ?? statuses[0];
  if (chosen === undefined) throw new QuorateError('bug', 'the cluster has no peers');
  return chosen.peer;
}

/** Has an operator restart the peer, and returns its seal status once it is sealed. */
async function promptForRestart(run: CeremonyContext, peer: Peer): Promise<SealStatus> {
  for (let prompts = 0; prompts < MAX_RESTART_PROMPTS; prompts += 1) {
    const seal = await tryFetchSealStatus(peer, { signal: run.signal, timeout: STATUS_TIMEOUT_MS });
    if (seal?.sealed === true) return seal;
    const instruction = `Restart the server of ${peer.name}, and no other, and leave it sealed.`;
    await performManualStep(run, instruction, { task: { action: 'restart', peer: peer.name } });
    const deadline = Date.now() + RESTART_TIMEOUT_MS;
    while (Date.now() < deadline) {
      const current = await tryFetchSealStatus(peer, { signal: run.signal, timeout: STATUS_TIMEOUT_MS });
      if (current?.sealed === true && current.initialised) return current;
      // The peer is still unsealed, so it was not restarted.
      if (current?.sealed === false && Date.now() > deadline - RESTART_TIMEOUT_MS + 5000) break;
      await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
    }
    run.people.say(`  ${peer.name} is not sealed.`);
  }
  throw new QuorateError('not-ready', `${peer.name} was not restarted`, {
    hint: 'Restart the peer and resume the ceremony.',
  });
}
