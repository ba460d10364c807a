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
  /** Replaces the data of the cluster that serves now. Otherwise the snapshot goes into an empty peer. */
  'in-place': v.optional(v.boolean(), false),
  /** The peer that starts empty; the cluster's first one by default. */
  'peer': v.optional(peerNameSchema),
  /** Whether the other peers join in this ceremony. */
  'join': v.optional(v.boolean(), true),
  'restart-command': v.optional(restartCommandSchema),
});

export type RestoreSnapshotScript = v.InferOutput<typeof restoreSnapshotScriptSchema>;
