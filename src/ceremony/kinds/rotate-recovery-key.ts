import * as v from 'valibot';
import type { Kind } from '../kind.ts';
import { planOf, ROTATION, rotationFaults } from '../rotation/plan.ts';
import { issuingPreflight } from '../rotation/preflight.ts';
import { rotationSteps } from '../rotation/steps.ts';

const rotateRecoveryKeyScript = v.strictObject({ ceremony: v.literal('rotate-recovery-key'), ...ROTATION });

type RotateRecoveryKeyScript = v.InferOutput<typeof rotateRecoveryKeyScript>;

/** New recovery shares of a cluster that a seal of its own opens (an HSM, a key service, a static key). */
export const rotateRecoveryKey: Kind<RotateRecoveryKeyScript> = {
  name: 'rotate-recovery-key',
  schema: rotateRecoveryKeyScript,
  faults: (script) => [
    ...rotationFaults(script),
    ...(script.namespace === undefined ? [] : ['namespace: not supported, because a namespace has no recovery key']),
  ],
  preflight: (script, run) => issuingPreflight(run, script, 'rotate-recovery-key'),
  remoteNeeds: () => ({ usesRoster: true, operation: 'rotate-recovery-key' }),
  steps: (script, keys) => rotationSteps(planOf(script, 'rotate-recovery-key', keys)),
};
