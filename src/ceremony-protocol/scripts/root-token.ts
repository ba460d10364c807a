import * as v from 'valibot';
import { COMMON_CEREMONY_SCRIPT_FIELDS, type ScriptFormat, validateParticipants } from './common-fields.ts';
import { rootTokenPlanSchema, validateRootTokenPlan } from './root-token-plan-schema.ts';

const rootTokenScript = v.strictObject({
  'ceremony': v.literal('root-token'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  /** The only actions that are performed with the root token. */
  'plan': rootTokenPlanSchema,
  /** Accepts a share that is not in the roster, after a typed confirmation that is recorded. */
  'unlisted-share': v.optional(v.boolean(), false),
});

export type RootTokenScript = v.InferOutput<typeof rootTokenScript>;

export const ROOT_TOKEN_FORMAT: ScriptFormat<RootTokenScript> = {
  name: 'root-token',
  schema: rootTokenScript,
  faults: (script) => [...validateParticipants(script), ...validateRootTokenPlan(script.plan)],
};
