import * as v from 'valibot';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  peerNameSchema,
  restartCommandSchema,
  SNAPSHOT_SCRIPT_FIELDS,
  type ScriptFormat,
  validateSnapshotScript,
} from './common-fields.ts';

const restoreSnapshotScriptSchema = v.strictObject({
  'ceremony': v.literal('restore-snapshot'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  ...SNAPSHOT_SCRIPT_FIELDS,
  /** Replaces the running cluster's data. Otherwise the snapshot is restored to an empty peer. */
  'in-place': v.optional(v.boolean(), false),
  /** The peer that starts empty. Default: the cluster's first peer. */
  'peer': v.optional(peerNameSchema),
  /** Whether the other peers join in this ceremony. */
  'join': v.optional(v.boolean(), true),
  'restart-command': v.optional(restartCommandSchema),
});

export type RestoreSnapshotScript = v.InferOutput<typeof restoreSnapshotScriptSchema>;

export const RESTORE_SNAPSHOT_FORMAT: ScriptFormat<RestoreSnapshotScript> = {
  name: 'restore-snapshot',
  schema: restoreSnapshotScriptSchema,
  faults: (script) => [
    ...validateSnapshotScript(script),
    ...(script['in-place'] && !script.join
      ? ['join: cannot be false for an in-place restore, which applies to all peers']
      : []),
    ...(script['in-place'] && script.peer !== undefined
      ? ['peer: cannot be set for an in-place restore, which goes to the active node']
      : []),
  ],
};
