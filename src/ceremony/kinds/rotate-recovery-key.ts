import * as v from 'valibot';
import type { CeremonyKind } from '../engine/ceremony-kind.ts';
import { createRotationPlan, ROTATION_SCRIPT_FIELDS, validateRotationScript } from '../rotation/plan.ts';
import { runShareRotationPreflight } from '../rotation/preflight.ts';
import { createRotationSteps } from '../rotation/rotation-step-list.ts';

const rotateRecoveryKeyScript = v.strictObject({
  ceremony: v.literal('rotate-recovery-key'),
  ...ROTATION_SCRIPT_FIELDS,
});

type RotateRecoveryKeyScript = v.InferOutput<typeof rotateRecoveryKeyScript>;

/** Issues new recovery shares for an auto-unseal cluster (HSM, key service or static key). */
export const rotateRecoveryKeyCeremony: CeremonyKind<RotateRecoveryKeyScript> = {
  name: 'rotate-recovery-key',
  schema: rotateRecoveryKeyScript,
  faults: (script) => [
    ...validateRotationScript(script),
    ...(script.namespace === undefined ? [] : ['namespace: not supported, because a namespace has no recovery key']),
  ],
  preflight: (script, run) => runShareRotationPreflight(run, script, 'rotate-recovery-key'),
  remoteNeeds: () => ({ usesRoster: true, operation: 'rotate-recovery-key' }),
  steps: (script, keys) => createRotationSteps(createRotationPlan(script, 'rotate-recovery-key', keys)),
};
