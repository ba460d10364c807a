import * as v from 'valibot';
import { mayContainSecret } from '../../../core/secret-detection.ts';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  scriptFilePathSchema,
  singleLineTextSchema,
} from '../../engine/ceremony-script-schema.ts';

/** As `seal-status` names it: `shamir`, or the name in the seal stanza. */
const type = v.pipe(v.string(), v.regex(/^[a-z][a-z0-9_-]{0,40}$/, 'a seal type, such as shamir or pkcs11'));

/** The digest of a plugin, which `quorate hsm config` prints too: as long as a key, and none. */
const DIGEST = /^\s*sha256sum\s*=\s*"[0-9a-f]{64}"/gim;

/** The text of a stanza, for people to put into a server's configuration. Secrets come from files, not from here. */
const stanza = v.pipe(
  v.string(),
  v.minLength(1),
  v.maxLength(4000),
  v.check(
    (text) => !mayContainSecret(text.replaceAll(DIGEST, '')),
    'this appears to contain a key or a token; refer to a file or a variable instead',
  ),
);

export const migrateSealScriptSchema = v.strictObject({
  'ceremony': v.literal('migrate-seal'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  'from': type,
  'to': type,
  /** Printed when it is wanted; without them only the types are named. */
  'stanza': v.optional(stanza),
  'old-stanza': v.optional(stanza),
  /** The token of the new transit seal, and the CA of its key service, for a trial from this machine. */
  'try-seal': v.optional(
    v.strictObject({ 'token-file': scriptFilePathSchema, 'ca': v.optional(scriptFilePathSchema) }),
  ),
  /** Where the snapshot from before the migration goes, and what becomes of it. */
  'snapshot': v.optional(
    v.strictObject({
      folder: v.optional(scriptFilePathSchema),
      kept: singleLineTextSchema,
      destroyed: singleLineTextSchema,
    }),
  ),
});

export type MigrateSealScript = v.InferOutput<typeof migrateSealScriptSchema>;

export const SHAMIR_SEAL_TYPE = 'shamir';

/** What the shares are called before the seal is changed, and after. */
export const getUnsealOrRecoveryShareType = (seal: string): 'unseal' | 'recovery' =>
  seal === SHAMIR_SEAL_TYPE ? 'unseal' : 'recovery';
