import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { AutoUnsealError } from '../../vault/responses/auto-unseal-error.ts';
import { wasSharePossiblyAccepted } from '../../ceremony-protocol/messages/custodian-receipt.ts';
import { loadCustodianReceiptsForRotation } from '../remote/custodian-receipt-store.ts';
import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { type ActiveNodeSession, FAILOVER_ERROR_CODES } from '../../ceremony-protocol/cluster/active-node.ts';
import { assertSameClusterId } from '../unseal/verify-cluster-id.ts';
import { waitForRaftReplication } from './wait-for-replication.ts';
import { getCurrentRotationAttempt, recordFinalRotationRequest, wasLastShareEnteredLocally } from './attempt-state.ts';
import { choosePeerToRestart, isNewKeyVerified, recordNewKeyVerified } from './verify-by-restart.ts';
import { collectCurrentShares } from './collect-shares.ts';
import { type ActiveNodeSessionRunner, rotateRootKeyWithoutShares } from './find-valid-shares.ts';
import { RotationOperation } from '../../ceremony-protocol/operations/rotation-api.ts';
import { awaitAutoUnsealAfterCrash, restartAndAwaitAutoUnseal } from './wait-for-auto-unseal.ts';
import { requireRotationAttempt, type RotationPlan } from './plan.ts';
import {
  recordValidShareSet,
  retryUntilRotationOutcomeKnown,
  warnRotationOutcomeUnknown,
  runWhenLeaderElected,
} from './resolve-unknown-outcome.ts';
import { getCurrentShareSet } from '../quorum/share-set.ts';
import { savePostRotationSnapshot } from './post-rotation-snapshot.ts';
import { ensureRecentSnapshot } from './pre-rotation-snapshot.ts';
import { withLockReleaseOnFailure, createRotationLockStep } from './rotation-step-list.ts';
import { cancelStaleKeyOperations } from './cancel-stale-rekey-or-generate-root.ts';
import { assertReadyToCompleteRotation } from './verify-new-shares.ts';
import { cancelOwnRotation, withStartedRotation } from './start-and-cancel-rotation.ts';
import { recordAndShowNote } from '../engine/manual-steps.ts';

/**
 * The plan of a root key rotation with auto-unseal. The server issues no shares and refuses verification (OpenBao
 * 2.7.2): recovery shares authorise the rotation, the last one commits it, and a restart verifies it.
 */

type AutoPlan = Pick<RotationPlan, 'snapshot' | 'cold'>;

const CANCELLED_HINT =
  'The rotation was cancelled. Fix these problems, resume the ceremony, and submit all recovery shares again.';

const LIMITATION_NOTES = [
  'The recovery shares are unchanged. The auto-unseal key still decrypts snapshots from before this rotation.',
  'Until the keyring is rotated, a holder of the old root key can read data written under the current key term. After a compromise, also run rotate-keyring.',
];

/** Returns the steps of a root key rotation with auto-unseal, in order. */
export function createAutoUnsealRotationSteps(plan: AutoPlan): readonly CeremonyStep[] {
  return withLockReleaseOnFailure([
    createRotationLockStep(),
    rotateStep(plan),
    resolveOutcomeStep(plan),
    restartStep(plan),
    finishStep(plan),
  ]);
}

function rotateStep(plan: AutoPlan): CeremonyStep {
  return {
    id: 'rotate',
    title: 'submit the recovery key shares, saving a snapshot before the last share; no new shares are issued',
    who: 'custodians',
    done: (run) => getCurrentRotationAttempt(run.events)?.lastCallSent === true,
    async run(run) {
      try {
        await rotate(run, plan);
      } catch (error) {
        const isFinalRequestSent = getCurrentRotationAttempt(run.events)?.lastCallSent === true;
        // A remote custodian may have submitted the last share; the next step resolves that.
        if (!isFinalRequestSent || !isQuorateError(error) || !FAILOVER_ERROR_CODES.has(error.code)) throw error;
        run.people.say(`  ${error.message}`);
      }
    },
  };
}

async function rotate(run: CeremonyContext, plan: AutoPlan): Promise<void> {
  const request = { shares: 1, threshold: 1, pgpKeys: [], backup: false, issuesNothing: true };
  await withStartedRotation(run, 'rotate-root-key', 'rotation', request, async (started) => {
    const { leadership } = started;
    const outcome = await collectCurrentShares(run, started, getCurrentShareSet(run, 'the recovery shares'), {
      last: {
        decides: true,
        prepare: async () => {
          await assertReadyToCompleteRotation(run, leadership, CANCELLED_HINT);
          await ensureRecentSnapshot(run, plan);
        },
        sending: () => recordFinalRotationRequest(run, leadership),
        refused: () => recordRefused(run),
      },
    }).catch(async (error: unknown) => {
      // The server could not check the shares, so they authorised nothing and the last share must not count as sent.
      if (error instanceof AutoUnsealError) await recordRefused(run);
      throw error;
    });
    if (outcome.kind !== 'complete' || outcome.made.issued === undefined) return;
    if (outcome.made.issued.shares.length > 0) {
      throw new QuorateError('server-response', `${started.operation.peer} unexpectedly issued new shares`);
    }
    await recordValidShareSet(
      run,
      { set: 'new', by: 'the reply' },
      'the server accepted the last recovery share (200): the NEW root key is in effect',
    );
  });
}

const recordRefused = (run: CeremonyContext): Promise<void> =>
  run.record({ event: 'last-share.void', operation: 'rotation', reason: 'refused' });

function resolveOutcomeStep(plan: AutoPlan): CeremonyStep {
  return {
    id: 'settle',
    title: 'confirm that the new root key is in effect; rotate it again if it was only partly written',
    who: 'administrator',
    done: (run) => getCurrentRotationAttempt(run.events)?.live !== undefined,
    run: (run) => resolveOutcome(run, plan),
  };
}

async function resolveOutcome(run: CeremonyContext, plan: AutoPlan): Promise<void> {
  const attempt = requireRotationAttempt(run);
  if (attempt.live !== undefined) return;
  warnRotationOutcomeUnknown(run, attempt.events);
  const onActiveNode: ActiveNodeSessionRunner = (work) =>
    runWhenLeaderElected(run, work, () => awaitAutoUnsealAfterCrash(run));
  const checkAndRepair = async (): Promise<'repaired' | 'given again' | undefined> => {
    if (await onActiveNode((leadership) => cancelIfAwaitingShares(run, leadership))) {
      run.people.say('  The last recovery share was not submitted, so nothing has taken effect. Starting again.');
    } else if ((await onActiveNode((leadership) => rotateRootKeyWithoutShares(run, leadership))) === 'done') {
      await cancelStaleKeyOperations(run, { tolerate: true });
      if (await isAuthorised(run)) return 'repaired';
      run.people.say(
        '  The root key was rotated. The record lacks signed receipts from a quorum of custodians, so they must submit their recovery shares again.',
      );
      await run.record({ event: 'quorum.unproved' });
    }
    // Also collect the recovery shares again if rotation without shares is unsupported or denied.
    await rotate(run, plan);
    return getCurrentRotationAttempt(run.events)?.live === undefined ? undefined : 'given again';
  };
  const retryMessages = { say: 'Retrying; do not restart or seal any peer.', note: 'retrying' };
  if ((await retryUntilRotationOutcomeKnown(run, checkAndRepair, retryMessages)) === 'given again') return;
  run.people.say('  repaired: the root key was rotated again, and is in effect');
  await recordValidShareSet(
    run,
    { set: 'new', by: 'rotating the root key once more' },
    'the root key was rotated again, and the server confirmed it: the new key is in effect',
  );
}

/**
 * Cancels this ceremony's pending rotation, as an interrupted session leaves it. Returns true if the leader was still
 * waiting for shares.
 */
async function cancelIfAwaitingShares(run: CeremonyContext, leadership: ActiveNodeSession): Promise<boolean> {
  return cancelOwnRotation(run, leadership, await RotationOperation.on(leadership.session, 'rotate-root-key'));
}

/** Reports whether a quorum submitted shares. For remote custodians, their receipts are the only evidence. */
async function isAuthorised(run: CeremonyContext): Promise<boolean> {
  const attempt = requireRotationAttempt(run);
  if (wasLastShareEnteredLocally(attempt)) return true;
  const receipts = await loadCustodianReceiptsForRotation(run, attempt.nonce);
  const submitters = new Set(receipts.filter(wasSharePossiblyAccepted).map(({ custodian }) => custodian));
  return submitters.size >= (run.roster?.threshold ?? 1);
}

function restartStep(plan: AutoPlan): CeremonyStep {
  return {
    id: 'cold',
    title: `restart ${plan.cold ?? 'one standby'} to verify that it auto-unseals with the new root key`,
    who: 'administrator',
    done: isNewKeyVerified,
    async run(run) {
      await waitForRaftReplication(run, false);
      const peer = await choosePeerToRestart(run, plan);
      await restartAndAwaitAutoUnseal(run, peer);
      await recordNewKeyVerified(run, `${peer.name} was restarted, and unsealed itself`);
      run.people.say(`  verified by restarting ${peer.name}: the NEW root key is in effect`);
    },
  };
}

function finishStep({ snapshot }: AutoPlan): CeremonyStep {
  return {
    id: 'finish',
    title: 'check that no key operation is in progress, and that all peers are in one cluster',
    who: 'administrator',
    done: () => false,
    async run(run) {
      await waitForRaftReplication(run, true);
      await cancelStaleKeyOperations(run);
      await assertSameClusterId(run, run.cluster.peers, run.roster?.['cluster-id']);
      for (const text of LIMITATION_NOTES) await recordAndShowNote(run, text);
      const obsolete = 'the snapshots from before this rotation';
      await savePostRotationSnapshot(run, { snapshot, roster: run.roster, obsolete });
    },
  };
}
