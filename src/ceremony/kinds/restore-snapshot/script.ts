import * as v from 'valibot';
import { COMMON, peerName, restartCommand } from '../../script.ts';
import { SNAPSHOT_ENTRIES } from '../../snapshot/choice.ts';

export const restoreSnapshotScript = v.strictObject({
  'ceremony': v.literal('restore-snapshot'),
  ...COMMON,
  ...SNAPSHOT_ENTRIES,
  /** Replaces the data of the cluster that serves now. Otherwise the snapshot goes into an empty peer. */
  'in-place': v.optional(v.boolean(), false),
  /** The peer that starts empty; the cluster's first one by default. */
  'peer': v.optional(peerName),
  /** Whether the other peers join in this ceremony. */
  'join': v.optional(v.boolean(), true),
  'restart-command': v.optional(restartCommand),
});

export type RestoreSnapshotScript = v.InferOutput<typeof restoreSnapshotScript>;
