import * as v from 'valibot';
import { looksSecret } from '../../../core/secret-shapes.ts';
import { COMMON, filePath, line } from '../../script.ts';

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
    (text) => !looksSecret(text.replaceAll(DIGEST, '')),
    'this appears to contain a key or a token; refer to a file or a variable instead',
  ),
);

export const migrateSealScript = v.strictObject({
  'ceremony': v.literal('migrate-seal'),
  ...COMMON,
  'from': type,
  'to': type,
  /** Printed when it is wanted; without them only the types are named. */
  'stanza': v.optional(stanza),
  'old-stanza': v.optional(stanza),
  /** The token of the new transit seal, and the CA of its key service, for a trial from this machine. */
  'try-seal': v.optional(v.strictObject({ 'token-file': filePath, 'ca': v.optional(filePath) })),
  /** Where the snapshot from before the migration goes, and what becomes of it. */
  'snapshot': v.optional(v.strictObject({ folder: v.optional(filePath), kept: line, destroyed: line })),
});

export type MigrateSealScript = v.InferOutput<typeof migrateSealScript>;

export const SHAMIR = 'shamir';

/** What the shares are called before the seal is changed, and after. */
export const sharesOf = (seal: string): 'unseal' | 'recovery' => (seal === SHAMIR ? 'unseal' : 'recovery');
