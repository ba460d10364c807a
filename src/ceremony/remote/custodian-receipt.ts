import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import { canonicalJson, sha256 } from '../record/line-format.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';
import { personNameSchema } from '../engine/ceremony-script-schema.ts';
import {
  decodePasteableMessage,
  parseJsonOrUndefined,
  encodePasteableMessage,
} from './single-line-message-encoding.ts';
import { custodianTaskSchema } from './custodian-task.ts';

/**
 * What a custodian hands back: what they did, for which ceremony, script, step and nonce, and what the servers said,
 * signed with their SSH key. It holds no share. The share's x and fingerprint are those of the roster.
 */

/** What a receipt's signature is made for, so that it can never pass as one of a record or a roster. */
export const CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE = 'quorate-receipt';

const digest = v.pipe(v.string(), v.regex(/^sha256:[0-9a-f]{64}$/));
const nonNegativeInteger = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const freeText = v.pipe(
  v.string(),
  v.maxLength(400),
  v.regex(/^[^\p{Cc}\p{Cs}\u2028\u2029]*$/u),
  v.check((text) => !mayContainSecret(text)),
);
const base64 = v.pipe(v.string(), v.base64(), v.maxLength(64 << 10));

/** What one server said to the share, in a word. */
const said = v.strictObject({
  peer: v.pipe(v.string(), v.minLength(1), v.maxLength(200)),
  request: freeText,
  /**
   * `again`: it had the share already. `opening`: it had its last share and joins. `unclear`: the reply was lost, and
   * nobody may give that share blindly again. `elsewhere`: nothing was sent (proofs, shares that are only shown).
   */
  answer: v.picklist(['counted', 'again', 'complete', 'opening', 'wrong set', 'refused', 'unclear', 'elsewhere']),
  progress: v.optional(nonNegativeInteger),
  nonce: v.optional(v.pipe(v.string(), v.maxLength(100))),
  why: v.optional(freeText),
});

const body = v.strictObject({
  receipt: v.literal(1),
  ceremony: v.pipe(v.string(), v.maxLength(100)),
  script: digest,
  invitation: digest,
  step: v.pipe(v.string(), v.maxLength(100)),
  give: v.picklist(custodianTaskSchema.options.map(({ entries }) => entries.give.literal)),
  nonce: v.pipe(v.string(), v.maxLength(64)),
  round: nonNegativeInteger,
  custodian: personNameSchema,
  x: v.pipe(v.string(), v.regex(/^[0-9a-f]{2}$/)),
  /** As the roster has it, or with `proof` as it was found now. */
  fingerprint: digest,
  time: v.pipe(v.string(), v.isoTimestamp()),
  said: v.pipe(v.array(said), v.minLength(1)),
  /** Of the reply to the last share of a rotation: OpenPGP messages to the new custodians. */
  issued: v.optional(
    v.strictObject({
      shares: v.array(base64),
      fingerprints: v.array(v.pipe(v.string(), v.regex(/^[0-9a-f]{40,64}$/))),
      verificationNonce: v.pipe(v.string(), v.maxLength(100)),
    }),
  ),
  /** Of the reply to the last share of a root token: worth nothing without the one-time pad. */
  encoded: v.optional(v.pipe(v.string(), v.maxLength(200), v.regex(/^[A-Za-z0-9+/]+={0,2}$/))),
  proof: v.optional(v.strictObject({ salt: v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/)), ciphertext: digest })),
  /** A piece of a backup, which only the invitation's recipient key opens. */
  piece: v.optional(v.strictObject({ enc: base64, ciphertext: base64 })),
});

export type CustodianReceiptBody = v.InferOutput<typeof body>;
export type PeerResponseToSubmittedShare = v.InferOutput<typeof said>;

/** A receipt as it was handed over; the signature is not checked yet. */
export interface CustodianReceipt {
  readonly body: CustodianReceiptBody;
  /** The signed bytes: canonical JSON and a newline. */
  readonly bytes: Uint8Array;
  /** In the armour of ssh-keygen. */
  readonly signature: Uint8Array;
}

const KIND = 'quorate-receipt';
const ARMOUR = /^-----BEGIN SSH SIGNATURE-----\n[A-Za-z0-9+/=\n]+-----END SSH SIGNATURE-----\n$/;

/** The bytes that a custodian signs. @throws QuorateError `bug` when a field is not what it must be. */
export function serialiseCustodianReceiptBody(one: CustodianReceiptBody): Uint8Array {
  if (!v.is(body, one)) throw new QuorateError('bug', "a custodian's receipt does not match its schema");
  return new TextEncoder().encode(`${canonicalJson(one)}\n`);
}

/** The one line. */
export function renderCustodianReceipt({ bytes, signature }: Pick<CustodianReceipt, 'bytes' | 'signature'>): string {
  const decode = (some: Uint8Array): string => new TextDecoder().decode(some);
  return encodePasteableMessage(KIND, JSON.stringify([decode(bytes), decode(signature)]));
}

/** @throws QuorateError `receipt-invalid`; nothing of the line is quoted, for it could be a share. */
export function parseCustodianReceipt(line: string): CustodianReceipt {
  const parts = parseJsonOrUndefined(decodePasteableMessage(KIND, line));
  const [text, signature] = Array.isArray(parts) ? (parts as unknown[]) : [];
  if (typeof text === 'string' && typeof signature === 'string' && ARMOUR.test(signature)) {
    const checked = v.safeParse(body, parseJsonOrUndefined(text));
    if (checked.success && `${canonicalJson(checked.output)}\n` === text) {
      const encode = (some: string): Uint8Array => new TextEncoder().encode(some);
      return { body: checked.output, bytes: encode(text), signature: encode(signature) };
    }
  }
  throw new QuorateError('receipt-invalid', "the input is not a custodian's signed receipt", {
    hint: 'Use the receipt file from quorate ceremony join, or the line that starts with "quorate-receipt:". Never paste a share.',
  });
}

/** A share that all servers have refused is none of those that they count. */
export function mayShareCountTowardThreshold({ said }: CustodianReceiptBody): boolean {
  return said.some(({ answer }) => answer !== 'refused');
}

/** The step of a rotation that shows that the old shares no longer work. */
export const RETIRE_OLD_SHARES_STEP = 'retire';

export function isExpectedOldShareRejection(
  { give, step }: Pick<CustodianReceiptBody, 'give' | 'step'>,
  answer: PeerResponseToSubmittedShare['answer'],
): boolean {
  return answer === 'wrong set' && give === 'rotation' && step === RETIRE_OLD_SHARES_STEP;
}

/** Identifies a receipt in status messages, however its line was wrapped on the way. */
export const hashEncodedCustodianReceipt = (line: string): string => sha256(line.replaceAll(/\s/g, ''));

/** What a receipt says, for people: one line a server. */
export function formatPeerResponsesToSubmittedShare({ said, give, step }: CustodianReceiptBody): readonly string[] {
  return said.map(({ peer, answer, progress, why }) => {
    if (answer === 'elsewhere') {
      if (give === 'backup-piece') return `matches the backup manifest; encrypted to ${peer}`;
      return give === 'proof' ? 'decrypted on their own machine' : 'matches the roster; not sent';
    }
    if (isExpectedOldShareRejection({ give, step }, answer)) return `${peer}: refuses the old shares, as expected`;
    const word =
      { counted: 'share accepted', again: 'share already accepted', opening: 'threshold reached, joining the cluster' }[
        answer as string
      ] ?? answer;
    const count = progress === undefined ? '' : `, ${progress} so far`;
    return `${peer}: ${word}${count}${why === undefined ? '' : ` (${why})`}`;
  });
}
