import { omitUndefined } from '../../core/omit-undefined.ts';
import type { CeremonyKind } from '../engine/ceremony-kind.ts';
import { createAutoUnsealRotationSteps } from '../rotation/auto-unseal-root-key.ts';
import { checkNamespaceRotationSafety } from '../rotation/namespace-rotation.ts';
import {
  runShareRotationPreflight,
  checkEnoughCustodiansHaveSshKeys,
  runRotationPreflight,
} from '../rotation/preflight.ts';
import { createRotationPlan } from '../rotation/plan.ts';
import { createRotationSteps } from '../rotation/rotation-step-list.ts';
import {
  type RotateRootKeyScript,
  ROTATE_ROOT_KEY_FORMAT,
  toShareRotationScript,
} from '../../ceremony-protocol/scripts/rotation.ts';

/**
 * Rotates the root key. With a Shamir seal, the custodians receive new shares, and the old shares stay valid until the
 * new ones are verified. With auto-unseal, no shares change.
 */
export const rotateRootKeyCeremony: CeremonyKind<RotateRootKeyScript> = {
  ...ROTATE_ROOT_KEY_FORMAT,
  async preflight(script, run) {
    const purpose = 'rotate-root-key';
    const shareScript = toShareRotationScript(script);
    if (shareScript === undefined) {
      const findings = await runRotationPreflight(run, { purpose, takesEffect: true, shares: 'rotate-recovery-key' });
      return [...findings, ...checkEnoughCustodiansHaveSshKeys(run)];
    }
    return [
      ...(await runShareRotationPreflight(run, shareScript, purpose)),
      ...(await checkNamespaceRotationSafety(run)),
    ];
  },
  remoteNeeds: () => ({ usesRoster: true, operation: 'rotate-root-key' }),
  steps(script, keys) {
    const shareScript = toShareRotationScript(script);
    if (shareScript !== undefined) return createRotationSteps(createRotationPlan(shareScript, 'rotate-root-key', keys));
    const { snapshot, cold } = script;
    return createAutoUnsealRotationSteps(omitUndefined({ snapshot, cold }));
  },
};
