import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import {
  withLockReleaseOnError,
  listPeersWithKeyOperations,
  acquireAndRecordLock,
  releaseLockStep,
} from '../cluster/ceremony-lock-steps.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { getCurrentRotationAttempt } from './attempt-state.ts';
import { createRestartTestStep, createTestNewSharesStep, unsealPeersWithNewShares } from './verify-by-restart.ts';
import { createNamespaceUnsealCheckStep } from './verify-by-unsealing-namespace.ts';
import { createCollectSharesStep, createSaveSharesStep, createConfirmShareDecryptionStep } from './issue-shares.ts';
import type { RotationPlan } from './plan.ts';
import { createRetireOldSharesStep } from './retire-old-shares.ts';
import { createResolveRotationOutcomeStep } from './resolve-unknown-outcome.ts';
import { createRotationSnapshotStep } from './pre-rotation-snapshot.ts';
import { cancelStaleKeyOperations } from './cancel-stale-rekey-or-generate-root.ts';
import { createVerifyNewSharesStep } from './verify-new-shares.ts';

/** Returns the steps of a rotation that issues shares, in order. */
export function createRotationSteps(plan: RotationPlan): readonly CeremonyStep[] {
  const steps = [
    createRotationLockStep(plan),
    createCollectSharesStep(plan),
    createSaveSharesStep(plan),
    createConfirmShareDecryptionStep(plan),
    createRotationSnapshotStep(plan),
    createVerifyNewSharesStep(plan),
    createResolveRotationOutcomeStep(plan),
    proofStep(plan),
    createRetireOldSharesStep(plan),
  ];
  return withLockReleaseOnFailure(steps);
}

function proofStep(plan: RotationPlan): CeremonyStep {
  if (plan.purpose !== 'rotate-root-key') return createTestNewSharesStep(plan);
  return plan.namespace === undefined
    ? createRestartTestStep(plan)
    : createNamespaceUnsealCheckStep(plan, plan.namespace);
}

/** Appends the lock release to `steps`, and also releases the lock if a step fails without leaving state behind. */
export function withLockReleaseOnFailure(steps: readonly CeremonyStep[]): readonly CeremonyStep[] {
  return [...steps.map((step) => withLockReleaseOnError(step, canReleaseLock)), releaseLockStep];
}

/** Reports whether other ceremonies may safely run before this one is resumed. */
async function canReleaseLock(run: CeremonyContext): Promise<boolean> {
  return (
    getCurrentRotationAttempt(run.events)?.keepsLock !== true && (await listPeersWithKeyOperations(run)).length === 0
  );
}

async function isClusterSealed(run: CeremonyContext): Promise<boolean> {
  const statuses = await fetchClusterStatus(run);
  return statuses.some(({ state }) => state === 'sealed') && statuses.every(({ state }) => state !== 'active');
}

export function createRotationLockStep(plan?: RotationPlan): CeremonyStep {
  return {
    id: 'open',
    title: 'take the ceremony lock, and check that no key operation is in progress on any peer',
    who: 'administrator',
    done: () => false,
    async run(run) {
      const attempt = getCurrentRotationAttempt(run.events);
      if (attempt?.isUnsettled === true) return;
      if (attempt?.live?.set === 'new' && plan?.purpose === 'rotate-root-key')
        await unsealPeersWithNewShares(run, plan);
      // An interrupted session sealed the namespace to test the new shares, and still holds the lock. That step unseals
      // it.
      if (run.cluster.namespace !== undefined && attempt?.live !== undefined && (await isClusterSealed(run))) return;
      await acquireAndRecordLock(run);
      await cancelStaleKeyOperations(run, attempt === undefined ? {} : { keep: new Set([attempt.nonce]) });
    },
  };
}
