import type { Run, Step } from '../../kind.ts';
import { Throwaway } from '../../snapshot/throwaway.ts';
import { emptyStep, initialiseStep, restoreStep } from './empty-peer.ts';
import type { RestorePlan } from './plan.ts';
import { identityStep, restartStep, unsealStep } from './reopen.ts';

/**
 * Returns the steps that restore a snapshot into one empty peer, and unseal it.
 * @param check runs before the peer is initialised, and may refuse.
 */
export function emptyPeerSteps(plan: RestorePlan, check?: (run: Run) => Promise<void>): readonly Step[] {
  const throwaway = new Throwaway();
  const load = [emptyStep(plan), initialiseStep(plan, throwaway, check), restoreStep(plan, throwaway)];
  return [...load, restartStep(plan, load), unsealStep(plan), identityStep(plan)];
}
