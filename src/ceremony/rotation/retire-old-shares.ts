import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { withActiveNodeChangeDetection } from '../../ceremony-protocol/cluster/active-node.ts';
import { saveRosterInRecordFolder } from '../engine/save-roster.ts';
import { type Roster, countShares } from '../../ceremony-protocol/roster/schema.ts';
import { assertSameClusterId } from '../unseal/verify-cluster-id.ts';
import { waitForRaftReplication } from './wait-for-replication.ts';
import { getCurrentRotationAttempt } from './attempt-state.ts';
import { unsealPeersWithNewShares } from './verify-by-restart.ts';
import { runShareDrill } from './test-shares-with-trial-rekey.ts';
import { warnToRotateClusterRootKey } from './namespace-rotation.ts';
import { RotationOperation, type KeyRotationKind } from '../../ceremony-protocol/operations/rotation-api.ts';
import { buildRotatedRoster, type RotationPlan } from './plan.ts';
import { savePostRotationSnapshot } from './post-rotation-snapshot.ts';
import { getCurrentShareSet } from '../quorum/share-set.ts';
import { findRecordedChecks } from '../../record/events.ts';
import { RETIRE_OLD_SHARES_STEP } from '../../ceremony-protocol/messages/custodian-receipt.ts';
import { cancelStaleKeyOperations } from './cancel-stale-rekey-or-generate-root.ts';
import { recordAndShowNote } from '../engine/manual-steps.ts';

const OLD_SHARES_CHECK_CODE = 'old-shares';

/** Notes for the report on the limits of a rotation's protection. */
const PROTECTION_LIMITS: Readonly<Record<KeyRotationKind, readonly string[]>> = {
  'rotate-root-key': [
    'The old shares still decrypt snapshots from before this rotation.',
    'Until the keyring is rotated, a holder of the old root key can read data written under the current key term. After a compromise, also run rotate-keyring.',
  ],
  'rotate-recovery-key': [
    'The old recovery shares are valid again on a cluster restored from a snapshot taken before this rotation.',
    'The root key and the keyring are unchanged. After a compromise, also rotate the root key, and run rotate-keyring.',
  ],
};

/** Verifies that the old shares are rejected, cleans up, saves a new snapshot, and writes the roster of the new custodians. */
export function createRetireOldSharesStep(plan: RotationPlan): CeremonyStep {
  return {
    id: RETIRE_OLD_SHARES_STEP,
    title:
      "verify that the old shares are rejected, delete the server's share backup, cancel leftover key operations, and update the roster",
    who: 'administrator, custodians',
    done: (run) => getCurrentRotationAttempt(run.events)?.events.some(({ event }) => event === 'roster') ?? false,
    async run(run) {
      // Other peers may have been restarted or have crashed, and only the new shares unseal them.
      if (plan.purpose === 'rotate-root-key') await unsealPeersWithNewShares(run, plan);
      await run.people.progress('waiting until every peer has caught up with the leader', () =>
        waitForRaftReplication(run, true),
      );
      await verifyOldSharesRejected(run, plan);
      await deleteBackup(run, plan);
      await cancelStaleKeyOperations(run);
      await assertSameClusterId(run, run.cluster.peers, run.roster?.['cluster-id']);
      for (const text of PROTECTION_LIMITS[plan.purpose]) await recordAndShowNote(run, text);
      const roster = buildRotatedRoster(run, plan);
      const obsolete = 'the old shares and the snapshots from before this rotation';
      await savePostRotationSnapshot(run, { snapshot: plan.snapshot, roster, obsolete });
      await warnToRotateClusterRootKey(run);
      await saveRosterInRecordFolder(run, roster);
    },
  };
}

/**
 * Returns the reason why a drill cannot show that the old shares are invalid, or undefined if it can. A drill takes
 * exactly the new threshold of shares.
 */
function explainSkippedDrill(
  roster: Roster | undefined,
  { threshold }: Pick<RotationPlan, 'threshold'>,
): string | undefined {
  if (roster === undefined) return undefined;
  if (countShares(roster) < threshold) {
    return `The old shares cannot be tested: there are only ${countShares(roster)}, fewer than the new threshold.`;
  }
  // Fewer shares than the old threshold never reconstruct the old key, so a rejection would prove nothing.
  if (roster.threshold > threshold) {
    return `The old shares cannot be tested: the new threshold (${threshold}) is below the old one (${roster.threshold}).`;
  }
  // Only the old threshold of custodians has to attend a rotation.
  if (roster.threshold < threshold) {
    return `The old shares are not tested: a test needs the new threshold of ${threshold} shares, but only ${roster.threshold} old custodians had to attend.`;
  }
  return undefined;
}

async function verifyOldSharesRejected(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  const earlierResults = findRecordedChecks(
    getCurrentRotationAttempt(run.events)?.events ?? [],
    OLD_SHARES_CHECK_CODE,
  ).map(({ ok }) => ok);
  if (earlierResults.includes(true)) return;
  const skipReason = explainSkippedDrill(run.roster, plan);
  if (skipReason !== undefined && earlierResults.length === 0) {
    // A check event would show in the report as a passed check.
    await recordAndShowNote(run, skipReason);
    return;
  }
  let opens: boolean;
  try {
    ({ opens } = await runShareDrill(run, plan.purpose, getCurrentShareSet(run, 'the old shares'), {
      refusalIsAnswer: true,
      plan,
    }));
  } catch (error) {
    // Once the servers have accepted the old shares, only a drill that rejects them is sufficient.
    if (!isQuorateError(error, 'ceremony-interrupted') || earlierResults.length > 0) throw error;
    const question = 'Too few old shares were entered to verify that the servers reject them.';
    if (!(await run.people.acceptException(question, 'go on'))) throw error;
    await run.record({
      event: 'exception',
      expected: 'a test (drill) shows that the servers reject the old shares',
      happened: 'too few old shares were entered',
      decision: 'continued without testing the old shares',
      by: 'administrator',
    });
    return;
  }
  const finding = opens ? 'the servers still accept the OLD shares' : 'the servers refuse the old shares';
  await run.record({ event: 'check', code: OLD_SHARES_CHECK_CODE, ok: !opens, finding });
  run.people.say(`  ${finding}`);
  if (opens) {
    throw new QuorateError('shares-wrong', 'the servers still accept the OLD shares', {
      hint: 'Keep both sets of shares safe, do not restart any peer, and check the logs for leader changes.',
    });
  }
}

async function deleteBackup(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  return withActiveNodeChangeDetection(run, async (leadership) => {
    const operation = await RotationOperation.on(leadership.session, plan.purpose);
    await operation.deleteBackup();
    if ((await operation.backup()) !== undefined) {
      throw new QuorateError('server-error', `${operation.peer} did not delete its backup of the new shares`);
    }
    await run.record({
      event: 'destroyed',
      what: "the server's backup of the encrypted new shares",
      how: 'deleted; a read confirmed the deletion',
    });
  });
}
