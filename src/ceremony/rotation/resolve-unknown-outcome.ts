import { setTimeout as sleep } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { ActiveNodeSession, FAILOVER_ERROR_CODES } from '../../ceremony-protocol/cluster/active-node.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { VALID_SHARE_SET_CHECK } from '../../record/issued-shares.ts';
import { getCurrentRotationAttempt, type OldOrNewSharesVerdict, recordNoValidShares } from './attempt-state.ts';
import { findValidShareSet, type ActiveNodeSessionRunner, createNoValidSharesError } from './find-valid-shares.ts';
import { RotationOperation } from '../../ceremony-protocol/operations/rotation-api.ts';
import { requireRotationAttempt, getNewShareSet, type RotationPlan } from './plan.ts';
import { areEnoughPeersUnsealed, tryShareSetsOnSealedPeers, unsealAfterCrash } from './unseal-after-crash.ts';
import { getCurrentShareSet } from '../quorum/share-set.ts';
import { cancelStaleKeyOperations } from './cancel-stale-rekey-or-generate-root.ts';
import { collectNewShares } from './collect-shares.ts';
import { recordAndShowNote } from '../engine/manual-steps.ts';

const LEADER_TIMEOUT_MS = 600_000;
const POLL_INTERVAL_MS = 1000;
const MAX_ATTEMPTS = 20;
/** A peer that exits this many times after unsealing has a partly written root key, and will keep exiting. */
const MAX_CRASHES_AFTER_UNSEAL = 2;

/** Errors that occur while the cluster is stabilising. After one, all checks are repeated. */
const TRANSIENT_ERROR_CODES = new Set([
  ...FAILOVER_ERROR_CODES,
  'server-error',
  'server-response',
  'rate-limited',
  'token-missing',
]);

/**
 * Determines the rotation's outcome and repairs the cluster, unless the server confirmed the final request with a 200.
 */
export function createResolveRotationOutcomeStep(plan: RotationPlan): CeremonyStep {
  return {
    id: 'settle',
    title: 'determine whether the old or the new shares are valid, and repair the cluster if neither are',
    who: 'administrator, custodians',
    done: (run) => getCurrentRotationAttempt(run.events)?.live !== undefined,
    run: (run) => resolveOutcome(run, plan),
  };
}

export async function recordValidShareSet(
  run: CeremonyContext,
  verdict: OldOrNewSharesVerdict,
  finding: string,
): Promise<void> {
  await run.record({
    event: 'check',
    code: VALID_SHARE_SET_CHECK,
    ok: true,
    finding,
    facts: { set: verdict.set, by: verdict.by },
  });
}

async function resolveOutcome(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  const attempt = requireRotationAttempt(run);
  if (attempt.live !== undefined) return;
  warnRotationOutcomeUnknown(run, attempt.events);
  const verdict = await repair(run, plan);
  const unavailable = new Set(await cancelStaleKeyOperations(run, { tolerate: true }));
  for (const name of await unsealRestartedPeers(run, plan, verdict)) unavailable.add(name);
  for (const peer of unavailable) {
    const text = `${peer} is unavailable, and may need either the old or the new shares. If it accepts neither, remove it from Raft (remove-peer), wipe its data and let it join again.`;
    await recordAndShowNote(run, text);
  }
  if (verdict.set === 'new') {
    run.people.say('  repaired: the NEW shares are valid');
    await recordValidShareSet(run, verdict, `the NEW shares are valid, confirmed by ${verdict.by}`);
    return;
  }
  // Delete the backup before recording the attempt as failed, so that its shares are not mistaken for usable ones.
  await runWhenLeaderElected(run, async (leadership) => {
    await (await RotationOperation.on(leadership.session, plan.purpose)).deleteBackup();
  });
  await recordValidShareSet(
    run,
    verdict,
    `the OLD shares are valid, confirmed by ${verdict.by}; the new shares are invalid`,
  );
  run.people.say('  repaired: the OLD shares are valid, as before the ceremony; the new shares are invalid.');
  throw new QuorateError('ceremony-interrupted', 'the rotation did not take effect: the OLD shares are still valid', {
    hint: 'Nothing is lost. Find the cause, then resume to start the rotation again. The invalid new shares can be destroyed.',
  });
}

/** Unseals restarted peers with either set, while all custodians are present. Returns the peers that stay sealed. */
async function unsealRestartedPeers(
  run: CeremonyContext,
  plan: RotationPlan,
  verdict: OldOrNewSharesVerdict,
): Promise<readonly string[]> {
  if (plan.purpose !== 'rotate-root-key' || plan.namespace !== undefined) return [];
  const sets = [getNewShareSet(run, plan), getCurrentShareSet(run, 'the old shares')];
  await tryShareSetsOnSealedPeers(run, verdict.set === 'new' ? sets : sets.reverse());
  const statuses = await fetchClusterStatus(run);
  return statuses.flatMap(({ peer, state }) => (state === 'sealed' ? [peer.name] : []));
}

/**
 * Repeats `checkAndRepair` until the outcome of the rotation's final request is known.
 * @param checkAndRepair checks and repairs the cluster; returns undefined to start again.
 * @param retryMessages the texts to show and to record after a transient error.
 */
export async function retryUntilRotationOutcomeKnown<T>(
  run: CeremonyContext,
  checkAndRepair: () => Promise<T | undefined>,
  retryMessages: { readonly say: string; readonly note: string },
): Promise<T> {
  for (let attempts = 1; ; attempts += 1) {
    try {
      const result = await checkAndRepair();
      if (result !== undefined) return result;
    } catch (error) {
      if (!isQuorateError(error) || !TRANSIENT_ERROR_CODES.has(error.code) || attempts >= MAX_ATTEMPTS) throw error;
      run.people.say(`  ${error.message}. ${retryMessages.say}`);
      await run.record({
        event: 'note',
        text: `cannot determine the rotation's outcome yet: ${error.code}; ${retryMessages.note}`,
      });
      await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
    }
  }
}

export function warnRotationOutcomeUnknown(
  run: CeremonyContext,
  events: ReturnType<typeof requireRotationAttempt>['events'],
): void {
  const lostRequest = events.findLast((event) => event.event === 'request' && event.actual['said'] !== undefined);
  const reason = lostRequest?.event === 'request' ? String(lostRequest.actual['said']) : 'quorate was interrupted';
  const location = lostRequest?.event === 'request' ? ` on ${lostRequest.peer}` : '';
  run.people.say('');
  run.people.say(`!!  The outcome of the rotation's final request${location} is unknown (${reason}).`);
  run.people.say(`!!  Do not restart, seal or upgrade any peer of ${run.cluster.name} until this is resolved.`);
  run.people.say('');
}

/** Repairs the cluster and returns the valid set of shares. Records each intermediate result. */
function repair(run: CeremonyContext, plan: RotationPlan): Promise<OldOrNewSharesVerdict> {
  const unseals = { without: 0 };
  const onActiveNode: ActiveNodeSessionRunner = (work) =>
    runWhenLeaderElected(run, work, () => unsealForElection(run, plan, unseals));
  let isJustResumed =
    run.cluster.namespace === undefined && run.events.some(({ event }) => event === 'ceremony.resumed');
  const checkAndRepair = async (): Promise<OldOrNewSharesVerdict> => {
    // After a crash of all peers there is no election to wait for.
    const isAllDown = isJustResumed && !(await areEnoughPeersUnsealed(run, 'one'));
    isJustResumed = false;
    if (isAllDown) await unsealForElection(run, plan, unseals);
    const verdict = await onActiveNode((leadership) => {
      unseals.without = 0;
      return resubmitNewShares(run, plan, leadership);
    });
    return verdict ?? findValidShareSet(run, plan, onActiveNode);
  };
  return retryUntilRotationOutcomeKnown(run, checkAndRepair, {
    say: 'Checking again; nothing was cancelled.',
    note: 'checking again',
  });
}

/** The first repair: if the leader still has the pending verification, resubmitting the new shares completes it. */
async function resubmitNewShares(
  run: CeremonyContext,
  plan: RotationPlan,
  leadership: ActiveNodeSession,
): Promise<OldOrNewSharesVerdict | undefined> {
  const operation = await RotationOperation.on(leadership.session, plan.purpose);
  const verification = (await operation.holds(requireRotationAttempt(run).nonce))
    ? await operation.verification()
    : undefined;
  if (verification === undefined) return undefined;
  const count = `${verification.progress} of ${verification.threshold}`;
  run.people.say(
    `  ${operation.peer} is active and still has the pending verification of the new shares (${count} submitted). Nothing was cancelled.`,
  );
  run.people.say(
    `  Submit ${verification.threshold} new shares again to complete the rotation on ${operation.peer}, whether or not the interrupted request took effect.`,
  );
  await run.record({
    event: 'note',
    text: `${operation.peer} still has the pending verification (${count}); nothing was cancelled`,
  });
  const outcome = await collectNewShares(run, plan.purpose, leadership, getNewShareSet(run, plan));
  if (outcome.kind === 'complete') return { set: 'new', by: 'giving the new shares again' };
  const reason = outcome.kind === 'open' ? outcome.why : outcome.kind;
  throw new QuorateError(
    'leader-changed',
    `the new shares were submitted again, but the server did not confirm the rotation: ${reason}`,
  );
}

/**
 * Unseals peers when too few are unsealed to elect a leader, and reports whether any was unsealed. Tries the new shares
 * first, because their custodians are present.
 */
async function unsealForElection(
  run: CeremonyContext,
  plan: RotationPlan,
  unseals: { without: number },
): Promise<boolean> {
  if (unseals.without >= MAX_CRASHES_AFTER_UNSEAL && !(await areEnoughPeersUnsealed(run, 'a majority'))) {
    run.people.say(
      '!!  The peers unseal, but exit as soon as they become active: the root key was only partly written.',
    );
    await recordNoValidShares(run, `the peers of ${run.cluster.name} unseal, but exit as soon as they become active`);
    throw createNoValidSharesError(run);
  }
  const sets = [getNewShareSet(run, plan), getCurrentShareSet(run, 'the old shares')];
  const outcome = await unsealAfterCrash(run, plan.purpose === 'rotate-root-key' ? sets : [], 'a majority');
  if (outcome === 'refused' && !(await areEnoughPeersUnsealed(run, 'one'))) throw createNoValidSharesError(run);
  if (outcome === 'opened') unseals.without += 1;
  return outcome === 'opened';
}

/**
 * Waits for a leader, then runs `work` on it.
 * @param tryUnseal called while there is no leader; returns true if it unsealed peers.
 */
export async function runWhenLeaderElected<T>(
  run: CeremonyContext,
  work: (leadership: ActiveNodeSession) => Promise<T>,
  tryUnseal: () => Promise<boolean> = () => Promise.resolve(false),
): Promise<T> {
  const deadline = Date.now() + LEADER_TIMEOUT_MS;
  let hasReportedWait = false;
  for (;;) {
    let leadership: ActiveNodeSession | undefined;
    try {
      leadership = await ActiveNodeSession.find(run);
    } catch (error) {
      if (!isQuorateError(error) || !TRANSIENT_ERROR_CODES.has(error.code) || Date.now() > deadline) throw error;
      if (!hasReportedWait) run.people.say('  Waiting for an active node; nothing was cancelled.');
      hasReportedWait = true;
      if (error.code === 'not-ready' && (await tryUnseal())) continue;
      await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
      continue;
    }
    try {
      return await work(leadership);
    } finally {
      leadership.close();
    }
  }
}
