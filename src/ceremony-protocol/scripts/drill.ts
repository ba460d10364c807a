import * as v from 'valibot';
import { COMMON_CEREMONY_SCRIPT_FIELDS, type ScriptFormat, validateParticipants } from './common-fields.ts';

const drillScript = v.strictObject({ ceremony: v.literal('drill'), ...COMMON_CEREMONY_SCRIPT_FIELDS });

export type DrillScript = v.InferOutput<typeof drillScript>;

export const DRILL_FORMAT: ScriptFormat<DrillScript> = {
  name: 'drill',
  schema: drillScript,
  faults: (script) => validateParticipants(script),
};
