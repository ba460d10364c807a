import * as v from 'valibot';
import { walletIdentifierSchema } from '../../config/wallets.ts';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  scriptFilePathSchema,
  type ScriptFormat,
  validateParticipants,
} from './common-fields.ts';

const restoreMpcShareScriptSchema = v.strictObject({
  'ceremony': v.literal('restore-share'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  'wallet': walletIdentifierSchema,
  'node': walletIdentifierSchema,
  /** The MPC node's folder, if it is not the default. */
  'home': v.optional(scriptFilePathSchema),
  'backup': scriptFilePathSchema,
  /** Reverts to the backup's earlier epoch. All MPC nodes must do the same. */
  'go-back': v.optional(v.boolean(), false),
  /** Decrypts and verifies the backup without storing the share. */
  'trial': v.optional(v.boolean(), false),
  /** For a keyring: a file with sealed records that the backup must open. */
  'samples': v.optional(scriptFilePathSchema),
});

export type RestoreMpcShareScript = v.InferOutput<typeof restoreMpcShareScriptSchema>;

export const RESTORE_SHARE_FORMAT: ScriptFormat<RestoreMpcShareScript> = {
  name: 'restore-share',
  schema: restoreMpcShareScriptSchema,
  faults: (script) => [
    ...validateParticipants(script),
    ...(script.namespace === undefined
      ? []
      : ["namespace: not supported here; the MPC node's namespace is set in quorate.yaml"]),
  ],
};
