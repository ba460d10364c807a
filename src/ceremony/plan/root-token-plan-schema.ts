import * as v from 'valibot';
import { apiWriteSchema } from './apply-vault-api-writes.ts';

const { path, data } = apiWriteSchema.entries;

/** One reviewed action with a root token. */
const action = v.variant('action', [
  v.strictObject({
    action: v.literal('read'),
    path,
    /** What must be there; other fields do not matter. Without it the record names the fields that were found. */
    expect: v.optional(v.record(v.string(), v.unknown())),
  }),
  v.strictObject({ action: v.literal('write'), path, data }),
  v.strictObject({ action: v.literal('delete'), path }),
]);

/** What is done with a root token, in this order, and nothing else. */
export const rootTokenPlanSchema = v.pipe(v.array(action), v.minLength(1, 'the plan needs at least one action'));

export type RootTokenPlanAction = v.InferOutput<typeof action>;
export type RootTokenPlan = v.InferOutput<typeof rootTokenPlanSchema>;

/** Faults that a schema cannot express. */
export function validateRootTokenPlan(actions: RootTokenPlan): string[] {
  const written = actions.flatMap((one) => (one.action === 'write' ? [one.path] : []));
  return [...new Set(written)]
    .filter((one) => written.indexOf(one) !== written.lastIndexOf(one))
    .map((one) => `plan: ${one} is written twice; the later write would overwrite the earlier one`);
}

/** `2 write sys/policies/acl/app`, as it stands in the record and on screens. */
export function formatPlanActionTitle(one: RootTokenPlanAction, index: number): string {
  return `${index + 1} ${one.action} ${one.path}`;
}
