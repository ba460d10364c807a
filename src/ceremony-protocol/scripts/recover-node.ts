import * as v from 'valibot';
import { walletIdentifierSchema } from '../../config/wallets.ts';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  scriptFilePathSchema,
  type ScriptFormat,
  singleLineTextSchema,
  validateParticipants,
} from './common-fields.ts';

const recoverNodeScriptSchema = v.strictObject({
  ceremony: v.literal('recover-node'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  node: walletIdentifierSchema,
  /** Default: every wallet and keyring in quorate.yaml that has this node. */
  wallets: v.optional(v.pipe(v.array(walletIdentifierSchema), v.minLength(1))),
  /** The MPC node's folder, if it is not the default. */
  home: v.optional(scriptFilePathSchema),
  /** The HSM token for the node's keys, unless the node's folder already names one. */
  hsm: v.optional(
    v.strictObject({
      module: v.exactOptional(scriptFilePathSchema),
      token: v.exactOptional(singleLineTextSchema),
      serial: v.exactOptional(singleLineTextSchema),
      slot: v.exactOptional(singleLineTextSchema),
    }),
  ),
  /** Backups, or folders with backups, in addition to the node's `copies`. */
  backups: v.optional(v.array(scriptFilePathSchema), []),
  /** Files with sealed records that a keyring's backup must open, by keyring. */
  samples: v.optional(v.record(walletIdentifierSchema, scriptFilePathSchema), {}),
  /** Asks at the terminal before quorate.yaml is changed and SecretIDs are destroyed. */
  confirm: v.optional(v.boolean(), true),
});

export type RecoverNodeScript = v.InferOutput<typeof recoverNodeScriptSchema>;

export const RECOVER_NODE_FORMAT: ScriptFormat<RecoverNodeScript> = {
  name: 'recover-node',
  schema: recoverNodeScriptSchema,
  faults: (script) => [
    ...validateParticipants(script),
    ...(script.namespace === undefined
      ? []
      : ["namespace: not supported here; the MPC node's namespace is set in quorate.yaml"]),
  ],
};
