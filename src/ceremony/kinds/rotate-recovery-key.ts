import type { CeremonyKind } from '../engine/ceremony-kind.ts';
import { createRotationPlan } from '../rotation/plan.ts';
import { runShareRotationPreflight } from '../rotation/preflight.ts';
import { createRotationSteps } from '../rotation/rotation-step-list.ts';
import { type RotateRecoveryKeyScript, ROTATE_RECOVERY_KEY_FORMAT } from '../../ceremony-protocol/scripts/rotation.ts';

/** Issues new recovery shares for an auto-unseal cluster (HSM, key service or static key). */
export const rotateRecoveryKeyCeremony: CeremonyKind<RotateRecoveryKeyScript> = {
  ...ROTATE_RECOVERY_KEY_FORMAT,
  preflight: (script, run) => runShareRotationPreflight(run, script, 'rotate-recovery-key'),
  remoteNeeds: () => ({ usesRoster: true, operation: 'rotate-recovery-key' }),
  steps: (script, keys) => createRotationSteps(createRotationPlan(script, 'rotate-recovery-key', keys)),
};
