import * as v from 'valibot';
import { apiWriteSchema } from './api-write-schema.ts';
import { scriptFilePathSchema } from './common-fields.ts';

const { path, data } = apiWriteSchema.entries;

/** Gives an AppRole role one new SecretID, and destroys all others and their tokens. */
const replaceSecretIdAction = v.strictObject({
  'action': v.literal('replace-secret-id'),
  'path': v.pipe(path, v.startsWith('auth/', "the auth method's path, such as auth/approle")),
  'role-id': v.pipe(v.string(), v.regex(/^[\x21-\x7e]{1,256}$/, 'the role ID from quorate.yaml')),
  /** The file for the new SecretID, relative to the script. */
  'secret-id-file': scriptFilePathSchema,
});

/** One reviewed action with a root token. */
const action = v.variant('action', [
  v.strictObject({
    action: v.literal('read'),
    path,
    /** Required field values; other fields are ignored. If omitted, the names of the fields found are only recorded. */
    expect: v.optional(v.record(v.string(), v.unknown())),
  }),
  v.strictObject({ action: v.literal('write'), path, data }),
  v.strictObject({ action: v.literal('delete'), path }),
  replaceSecretIdAction,
]);

/** The complete, ordered list of actions to perform with a root token. */
export const rootTokenPlanSchema = v.pipe(v.array(action), v.minLength(1, 'the plan needs at least one action'));

export type ReplaceSecretIdAction = v.InferOutput<typeof replaceSecretIdAction>;
export type RootTokenPlanAction = v.InferOutput<typeof action>;
export type RootTokenPlan = v.InferOutput<typeof rootTokenPlanSchema>;

/** Returns the problems in a plan that the schema cannot detect. */
export function validateRootTokenPlan(actions: RootTokenPlan): string[] {
  const written = actions.flatMap((one) => (one.action === 'write' ? [one.path] : []));
  return [...new Set(written)]
    .filter((one) => written.indexOf(one) !== written.lastIndexOf(one))
    .map((one) => `plan: ${one} is written twice; the later write would overwrite the earlier one`);
}

/** Formats an action for the record and the terminal: `2 write sys/policies/acl/app`. */
export function formatPlanActionTitle(planAction: RootTokenPlanAction, index: number): string {
  return `${index + 1} ${planAction.action} ${planAction.path}`;
}
