import * as v from 'valibot';
import { omitUndefined } from '../../core/omit-undefined.ts';
import type { CeremonyKind } from '../engine/ceremony-kind.ts';
import { createAutoUnsealRotationSteps } from '../rotation/auto-unseal-root-key.ts';
import { checkNamespaceRotationSafety } from '../rotation/namespace-rotation.ts';
import {
  runShareRotationPreflight,
  checkEnoughCustodiansHaveSshKeys,
  runRotationPreflight,
} from '../rotation/preflight.ts';
import {
  createRotationPlan,
  ROTATION_SCRIPT_FIELDS,
  validateRotationScript,
  type RotationScript,
} from '../rotation/plan.ts';
import { createRotationSteps } from '../rotation/rotation-step-list.ts';
import { validateParticipants } from '../engine/ceremony-script-schema.ts';

const rotateRootKeyScript = v.strictObject({
  ceremony: v.literal('rotate-root-key'),
  ...ROTATION_SCRIPT_FIELDS,
  /** `auto`: the cluster uses auto-unseal. No shares are issued, and the recovery shares authorise the rotation. */
  seal: v.optional(v.picklist(['shamir', 'auto']), 'shamir'),
  shares: v.optional(ROTATION_SCRIPT_FIELDS.shares),
  threshold: v.optional(ROTATION_SCRIPT_FIELDS.threshold),
  custodians: v.optional(ROTATION_SCRIPT_FIELDS.custodians),
  /** The peer to restart and, with a Shamir seal, to unseal with the new shares. Default: a standby. */
  cold: v.optional(v.pipe(v.string(), v.minLength(1))),
});

type RotateRootKeyScript = v.InferOutput<typeof rotateRootKeyScript>;

/**
 * Rotates the root key. With a Shamir seal, the custodians receive new shares, and the old shares stay valid until the
 * new ones are verified. With auto-unseal, no shares change.
 */
export const rotateRootKeyCeremony: CeremonyKind<RotateRootKeyScript> = {
  name: 'rotate-root-key',
  schema: rotateRootKeyScript,
  faults(script) {
    const shareScript = toShareRotationScript(script);
    if (shareScript !== undefined) return validateRotationScript(shareScript);
    const problems = [...validateParticipants(script)];
    for (const name of ['shares', 'threshold', 'custodians'] as const) {
      if (script.seal === 'auto' && script[name] !== undefined)
        problems.push(`${name}: with \`seal: auto\` no shares are issued; remove this setting`);
      if (script.seal === 'shamir' && script[name] === undefined)
        problems.push(`${name} is missing (for a cluster with auto-unseal, set \`seal: auto\`)`);
    }
    return problems;
  },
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

/** Returns the script as a `RotationScript` if it issues shares and is complete, otherwise undefined. */
function toShareRotationScript({
  seal,
  shares,
  threshold,
  custodians,
  ...rest
}: RotateRootKeyScript): RotationScript | undefined {
  if (seal !== 'shamir' || shares === undefined || threshold === undefined || custodians === undefined)
    return undefined;
  return { ...rest, shares, threshold, custodians };
}
