import * as v from 'valibot';
import { COMMON_CEREMONY_SCRIPT_FIELDS, type ScriptFormat, validateParticipants } from './common-fields.ts';

const sealScript = v.strictObject({
  'ceremony': v.literal('seal'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  /** Seals without verifying that the cluster can be unsealed again, after a typed confirmation that is recorded. */
  'without-quorum': v.optional(v.boolean(), false),
});

export type SealScript = v.InferOutput<typeof sealScript>;

export const SEAL_FORMAT: ScriptFormat<SealScript> = {
  name: 'seal',
  schema: sealScript,
  faults: (script) => validateParticipants(script),
};
