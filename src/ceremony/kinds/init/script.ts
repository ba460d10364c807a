import * as v from 'valibot';
import { apiWriteSchema } from '../../plan/apply-vault-api-writes.ts';
import { COMMON_CEREMONY_SCRIPT_FIELDS, custodianSchema, pgpKeySchema } from '../../engine/ceremony-script-schema.ts';
import { ceremonyAuthSchema } from './auth-method-schema.ts';

/** Schema of an init script: the custodians, the initial writes and the ceremony credentials. */
export const initScriptSchema = v.strictObject({
  'ceremony': v.literal('init'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  'shares': v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255)),
  'threshold': v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255)),
  'custodians': v.pipe(v.array(custodianSchema), v.minLength(1)),
  'root-token': v.optional(v.strictObject({ pgp: pgpKeySchema })),
  'first-writes': v.optional(v.array(apiWriteSchema), []),
  'ceremony-login': v.optional(ceremonyAuthSchema),
  /** Adds the token role that issues tickets to remote custodians, and lets the ceremony credentials use it. */
  'remote-custodians': v.optional(v.boolean()),
  /** For testing only: stores the shares and root token in plaintext, in files with mode 0600. */
  'insecure-plain-shares': v.optional(v.boolean(), false),
  'audit': v.optional(v.picklist(['required', 'none']), 'required'),
});

export type InitScript = v.InferOutput<typeof initScriptSchema>;

/** The holder name under which the root token's OpenPGP key is stored among a script's keys. */
export const ROOT_TOKEN_HOLDER_NAME = 'root token';
