import * as v from 'valibot';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  peerNameSchema,
  restartCommandSchema,
} from '../../engine/ceremony-script-schema.ts';
import { SNAPSHOT_SCRIPT_FIELDS } from '../../snapshot/choose-snapshot.ts';

export const restoreSnapshotScriptSchema = v.strictObject({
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
