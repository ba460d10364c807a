import * as v from 'valibot';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  custodianSchema,
  scriptFilePathSchema,
  singleLineTextSchema,
  validateParticipants,
  validateShareCounts,
  type ScriptFormat,
} from './common-fields.ts';

const shareCountSchema = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255));

/** Script fields common to root key and recovery key rotations. */
export const ROTATION_SCRIPT_FIELDS = {
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  shares: shareCountSchema,
  threshold: shareCountSchema,
  /** The custodians of the new shares. The current custodians are in the roster. */
  custodians: v.pipe(v.array(custodianSchema), v.minLength(1)),
  /** The folder for the snapshot taken before the final request, and statements on its retention and destruction. */
  snapshot: v.optional(
    v.strictObject({
      folder: v.optional(scriptFilePathSchema),
      kept: singleLineTextSchema,
      destroyed: singleLineTextSchema,
    }),
  ),
} as const;

export type RotationScript = v.InferOutput<v.ObjectSchema<typeof ROTATION_SCRIPT_FIELDS, undefined>> & {
  readonly ceremony: string;
  readonly cold?: string | undefined;
};

export function validateRotationScript(script: RotationScript): readonly string[] {
  const { custodians } = script;
  const problems = [...validateParticipants(script, custodians), ...validateShareCounts(script)];
  for (const { name, pgp } of custodians) if (pgp === undefined) problems.push(`${name} has no OpenPGP key`);
  if (script.namespace !== undefined && script.cold !== undefined)
    problems.push(
      'the `cold` setting (the peer to restart) cannot be combined with `namespace`: new namespace shares are tested by sealing and unsealing the namespace',
    );
  return problems;
}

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

export type RotateRootKeyScript = v.InferOutput<typeof rotateRootKeyScript>;

/** Returns the script as a `RotationScript` if it issues shares and is complete, otherwise undefined. */
export function toShareRotationScript({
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

const rotateRecoveryKeyScript = v.strictObject({
  ceremony: v.literal('rotate-recovery-key'),
  ...ROTATION_SCRIPT_FIELDS,
});

export type RotateRecoveryKeyScript = v.InferOutput<typeof rotateRecoveryKeyScript>;

export const ROTATE_ROOT_KEY_FORMAT: ScriptFormat<RotateRootKeyScript> = {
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
};

export const ROTATE_RECOVERY_KEY_FORMAT: ScriptFormat<RotateRecoveryKeyScript> = {
  name: 'rotate-recovery-key',
  schema: rotateRecoveryKeyScript,
  faults: (script) => [
    ...validateRotationScript(script),
    ...(script.namespace === undefined ? [] : ['namespace: not supported, because a namespace has no recovery key']),
  ],
};
