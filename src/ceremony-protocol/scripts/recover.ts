import * as v from 'valibot';
import { COMMON_CEREMONY_SCRIPT_FIELDS, type ScriptFormat, validateSnapshotScript } from './common-fields.ts';

const path = v.pipe(v.string(), v.minLength(1), v.maxLength(1000));

/** Schema of a recovery script: the failed rotation, and the peer to restore to. */
const recoverScriptSchema = v.strictObject({
  ceremony: v.literal('recover'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  /** The failed rotation's folder. Its record contains the snapshot's path and hash. */
  record: path,
  /** The snapshot's path, if it has been moved. */
  snapshot: v.optional(path),
  /** The roster of the old shares. Default: the cluster's roster in quorate.yaml. */
  roster: v.optional(path),
  /** The peer that starts with an empty data folder. Default: the cluster's first peer. */
  peer: v.optional(v.pipe(v.string(), v.minLength(1), v.maxLength(80))),
});

export type RecoverScript = v.InferOutput<typeof recoverScriptSchema>;

export const RECOVER_FORMAT: ScriptFormat<RecoverScript> = {
  name: 'recover',
  schema: recoverScriptSchema,
  faults: validateSnapshotScript,
};
