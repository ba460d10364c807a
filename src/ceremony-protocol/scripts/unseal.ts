import * as v from 'valibot';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  ceremonyNamespaceSchema,
  type ScriptFormat,
  validateParticipants,
} from './common-fields.ts';

const unsealScript = v.strictObject({
  'ceremony': v.literal('unseal'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  /** Names of the peers to unseal. Default: all peers. */
  'peers': v.optional(v.pipe(v.array(v.string()), v.minLength(1))),
  /** Namespaces to unseal after the cluster, parents first. Default: those in quorate.yaml. */
  'namespaces': v.optional(v.array(ceremonyNamespaceSchema)),
  /** Accepts a share that is not in the roster, after a typed confirmation that is recorded. */
  'unlisted-share': v.optional(v.boolean(), false),
});

export type UnsealScript = v.InferOutput<typeof unsealScript>;

export const UNSEAL_FORMAT: ScriptFormat<UnsealScript> = {
  name: 'unseal',
  schema: unsealScript,
  faults(script) {
    const problems = validateParticipants(script);
    if (script.namespace === undefined) return problems;
    for (const entry of ['peers', 'namespaces'] as const) {
      if (script[entry] !== undefined)
        problems.push(
          `${entry} cannot be combined with namespace: a namespace is unsealed on the active node, and standbys follow`,
        );
    }
    return problems;
  },
};
