import type { Run, Step } from '../kind.ts';
import { freeingOnError, notIdle, takeLock, unlockStep } from '../lock-steps.ts';
import { surveyCluster } from '../survey.ts';
import { currentAttempt } from './attempt.ts';
import { coldStep, liveStep, openWithNew } from './cold.ts';
import { innerColdStep } from './cold-namespace.ts';
import { collectStep, fetchStep, proveStep } from './issue.ts';
import type { Plan } from './plan.ts';
import { retireStep } from './retire.ts';
import { settleStep } from './settle.ts';
import { snapshotStep } from './snapshot.ts';
import { sweep } from './sweep.ts';
import { verifyStep } from './verify-step.ts';

/** The steps of a rotation that issues shares, in the order in which they are printed and run. */
export function rotationSteps(plan: Plan): readonly Step[] {
  const steps = [
    openStep(plan),
    collectStep(plan),
    fetchStep(plan),
    proveStep(plan),
    snapshotStep(plan),
    verifyStep(plan),
    settleStep(plan),
    proofStep(plan),
    retireStep(plan),
  ];
  return locked(steps);
}

function proofStep(plan: Plan): Step {
  if (plan.purpose !== 'rotate-root-key') return liveStep(plan);
  return plan.namespace === undefined ? coldStep(plan) : innerColdStep(plan, plan.namespace);
}

/** The steps with the lock around them, freed where one fails and leaves nothing. */
export function locked(steps: readonly Step[]): readonly Step[] {
  return [...steps.map((step) => freeingOnError(step, leavesNothing)), unlockStep];
}

/** Whether others may run a ceremony before this one is resumed. */
async function leavesNothing(run: Run): Promise<boolean> {
  return currentAttempt(run.events)?.keepsLock !== true && (await notIdle(run)).length === 0;
}

async function isShut(run: Run): Promise<boolean> {
  const surveys = await surveyCluster(run);
  return surveys.some(({ state }) => state === 'sealed') && surveys.every(({ state }) => state !== 'active');
}

export function openStep(plan?: Plan): Step {
  return {
    id: 'open',
    title: 'take the ceremony lock, and check that no key operation is in progress on any peer',
    who: 'administrator',
    done: () => false,
    async run(run) {
      const attempt = currentAttempt(run.events);
      if (attempt?.isUnsettled === true) return;
      if (attempt?.live?.set === 'new' && plan?.purpose === 'rotate-root-key') await openWithNew(run, plan);
      // Sealed for its proof by a session that was interrupted, and locked still: the proof opens it.
      if (run.cluster.namespace !== undefined && attempt?.live !== undefined && (await isShut(run))) return;
      await takeLock(run);
      await sweep(run, attempt === undefined ? {} : { keep: new Set([attempt.nonce]) });
    },
  };
}
