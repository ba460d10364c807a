import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import { canonicalJson, sha256 } from '../record/line-format.ts';
import { digestToPgpWords } from '../record/pgp-word-list.ts';
import { rosterSchema } from '../roster/schema.ts';
import {
  decodePasteableMessage,
  parseJsonOrUndefined,
  encodePasteableMessage,
} from './single-line-message-encoding.ts';
import { hasValidCeremonySessionSignature, ceremonySessionSignatureSchema } from './session-signing-key.ts';
import { personNameSchema } from '../engine/ceremony-script-schema.ts';
import { custodianTaskSchema } from './custodian-task.ts';

/**
 * What the administrator hands to custodians who are not in the room: which ceremony, by which script, what is asked
 * of them, and what they must see themselves. Nothing in it is secret, and nothing in it is believed: peers come from
 * the custodian's own quorate.yaml, and the words are compared over the telephone.
 */

const text = (longest: number): v.GenericSchema<string> =>
  v.pipe(v.string(), v.minLength(1), v.maxLength(longest), v.regex(/^[^\p{Cc}\p{Cs}]*$/u));

const invitation = v.strictObject({
  invitation: v.literal(1),
  ceremony: v.pipe(v.string(), v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$/)),
  administrator: v.optional(text(200)),
  /** The namespace with a seal of its own whose shares are asked for, from the root on. */
  namespace: v.optional(text(500)),
  /** The script, byte for byte what was approved. */
  script: v.pipe(v.string(), v.minLength(1), v.maxLength(256 << 10)),
  step: v.strictObject({ number: text(10), id: text(100), title: text(400) }),
  task: custodianTaskSchema,
  /** From 0; counts sets of shares that turned out wrong, after which all are given again. */
  round: v.pipe(v.number(), v.integer(), v.minValue(0)),
  clusterId: v.optional(v.pipe(v.string(), v.uuid())),
  /** The certificates that the administrator's machine sees, SHA-256 in hexadecimal. */
  peers: v.array(
    v.strictObject({ name: text(200), certificate: v.optional(v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/))) }),
  ),
  /** Whose shares are wanted, as people call them, and the roster that they are checked by. */
  wanted: text(100),
  roster: v.optional(rosterSchema),
  rehearsal: v.boolean(),
  /** The generation of the shares that a proof is about. */
  generation: v.optional(v.pipe(v.number(), v.safeInteger(), v.minValue(1))),
  /** Armoured OpenPGP messages, each with one custodian's ticket. */
  tickets: v.optional(v.array(v.strictObject({ holder: personNameSchema, ciphertext: v.string() }))),
  /** Missing in the invitations of versions whose `join` took part in one step only. */
  session: v.optional(ceremonySessionSignatureSchema),
});

export type CeremonyInvitation = v.InferOutput<typeof invitation>;

const KIND = 'quorate-invitation';
/** 96 bits: more than anybody can search for, few enough to be read over a telephone. */
const VERIFICATION_WORD_COUNT = 12;

/** Returns the invitation as a custodian will parse it, so that its signature holds there. @throws QuorateError `bug`. */
export function normaliseCeremonyInvitation(one: CeremonyInvitation): CeremonyInvitation {
  const checked = v.safeParse(invitation, one);
  if (checked.success) return checked.output;
  throw new QuorateError('bug', 'a ceremony invitation does not match its schema');
}

/** The one line. @throws QuorateError `bug` when a field is not what it must be. */
export function renderCeremonyInvitation(one: CeremonyInvitation): string {
  return encodePasteableMessage(KIND, canonicalJson(normaliseCeremonyInvitation(one)));
}

/** @throws QuorateError `invitation-invalid`; nothing of the line is quoted, for it could be a share. */
export function parseCeremonyInvitation(line: string): CeremonyInvitation {
  const checked = v.safeParse(invitation, parseJsonOrUndefined(decodePasteableMessage(KIND, line)));
  if (checked.success) {
    const { session } = checked.output;
    if (session === undefined || hasValidCeremonySessionSignature('invitation', { ...checked.output, session }))
      return checked.output;
    throw new QuorateError('invitation-invalid', 'the ceremony invitation was modified after it was signed', {
      hint: 'Do not send your share. Call the administrator.',
    });
  }
  throw new QuorateError('invitation-invalid', 'the input is not a ceremony invitation', {
    hint: 'Use the administrator\'s invitation file, or the line that starts with "quorate-invitation:". Never paste a share.',
  });
}

/** The SHA-256 of all that an invitation says. */
export function hashCeremonyInvitation(one: CeremonyInvitation): string {
  return sha256(canonicalJson(one));
}

/** The digest of the parts that all invitations of one session share: the ceremony, its script and the signing key. */
export function hashFieldsSharedAcrossInvitations(one: CeremonyInvitation): string {
  if (one.session === undefined) return hashCeremonyInvitation(one);
  const { ceremony, administrator = '', rehearsal, session } = one;
  return sha256(
    canonicalJson([
      ceremony,
      hashCeremonyScriptInInvitation(one),
      administrator,
      rehearsal,
      session.key,
      session.started,
    ]),
  );
}

/** The words that the administrator and the custodian compare over the telephone, once for a session. */
export function deriveVerificationWords(one: CeremonyInvitation): readonly string[] {
  return digestToPgpWords(hashFieldsSharedAcrossInvitations(one)).slice(0, VERIFICATION_WORD_COUNT);
}

/** Whether what a person typed names all of the words. */
export function matchesVerificationWords(said: string, one: CeremonyInvitation): boolean {
  return (
    said
      .trim()
      .toLowerCase()
      .split(/[\s,-]+/)
      .join(' ') === deriveVerificationWords(one).join(' ').toLowerCase()
  );
}

export function hashCeremonyScriptInInvitation(one: Pick<CeremonyInvitation, 'script'>): string {
  return sha256(one.script);
}
