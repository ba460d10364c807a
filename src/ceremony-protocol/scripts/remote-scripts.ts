import { QuorateError } from '../../core/errors.ts';
import type { ScriptFormat } from './common-fields.ts';
import { type DrillScript, DRILL_FORMAT } from './drill.ts';
import { type InitScript, INIT_FORMAT } from './init.ts';
import { readScriptKind, parseScript } from './parse-script.ts';
import { type RecoverScript, RECOVER_FORMAT } from './recover.ts';
import { type RecoverNodeScript, RECOVER_NODE_FORMAT } from './recover-node.ts';
import { type RestartScript, RESTART_FORMAT } from './restart.ts';
import { type RestoreMpcShareScript, RESTORE_SHARE_FORMAT } from './restore-share.ts';
import { type RestoreSnapshotScript, RESTORE_SNAPSHOT_FORMAT } from './restore-snapshot.ts';
import { type RootTokenScript, ROOT_TOKEN_FORMAT } from './root-token.ts';
import {
  type RotateRootKeyScript,
  type RotateRecoveryKeyScript,
  ROTATE_ROOT_KEY_FORMAT,
  ROTATE_RECOVERY_KEY_FORMAT,
} from './rotation.ts';
import { type SealScript, SEAL_FORMAT } from './seal.ts';
import { type UnsealScript, UNSEAL_FORMAT } from './unseal.ts';

/** The script of a ceremony that custodians can join from their own machines. */
export type RemoteScript =
  | InitScript
  | UnsealScript
  | SealScript
  | DrillScript
  | RestartScript
  | RootTokenScript
  | RotateRootKeyScript
  | RotateRecoveryKeyScript
  | RestoreSnapshotScript
  | RecoverScript
  | RecoverNodeScript
  | RestoreMpcShareScript;

const REMOTE_FORMATS: readonly ScriptFormat<RemoteScript>[] = [
  INIT_FORMAT,
  UNSEAL_FORMAT,
  SEAL_FORMAT,
  DRILL_FORMAT,
  RESTART_FORMAT,
  ROOT_TOKEN_FORMAT,
  ROTATE_ROOT_KEY_FORMAT,
  ROTATE_RECOVERY_KEY_FORMAT,
  RESTORE_SNAPSHOT_FORMAT,
  RECOVER_FORMAT,
  RECOVER_NODE_FORMAT,
  RESTORE_SHARE_FORMAT,
];

/**
 * Parses the script in an invitation.
 * @throws QuorateError `document-invalid`; `invitation-invalid` for a kind of ceremony without remote custodians.
 */
export function parseRemoteScript(text: string): RemoteScript {
  const file = 'the ceremony script in the invitation';
  const kind = readScriptKind(text, file);
  const format = REMOTE_FORMATS.find(({ name }) => name === kind);
  if (format !== undefined) return parseScript(format, text, file);
  throw new QuorateError('invitation-invalid', `${file} is for a kind of ceremony that has no remote custodians`, {
    hint: "Do not send your share. Check that your quorate is at least as new as the administrator's.",
  });
}
