import * as v from 'valibot';
import { shareName } from '../../../config/wallets.ts';
import { COMMON, filePath } from '../../script.ts';

export const restoreShareScript = v.strictObject({
  'ceremony': v.literal('restore-share'),
  ...COMMON,
  'wallet': shareName,
  'node': shareName,
  /** The node's folder, where it is not the usual one. */
  'home': v.optional(filePath),
  'backup': filePath,
  /** The backup is of an earlier epoch, to which all nodes go back. */
  'go-back': v.optional(v.boolean(), false),
  /** Opens and checks the backup, and stores nothing. */
  'trial': v.optional(v.boolean(), false),
});

export type RestoreShareScript = v.InferOutput<typeof restoreShareScript>;
