import * as v from 'valibot';
import { walletIdentifierSchema } from '../../../config/wallets.ts';
import { COMMON_CEREMONY_SCRIPT_FIELDS, scriptFilePathSchema } from '../../engine/ceremony-script-schema.ts';

export const restoreMpcShareScriptSchema = v.strictObject({
  'ceremony': v.literal('restore-share'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  'wallet': walletIdentifierSchema,
  'node': walletIdentifierSchema,
  /** The node's folder, where it is not the usual one. */
  'home': v.optional(scriptFilePathSchema),
  'backup': scriptFilePathSchema,
  /** The backup is of an earlier epoch, to which all nodes go back. */
  'go-back': v.optional(v.boolean(), false),
  /** Opens and checks the backup, and stores nothing. */
  'trial': v.optional(v.boolean(), false),
});

export type RestoreMpcShareScript = v.InferOutput<typeof restoreMpcShareScriptSchema>;
