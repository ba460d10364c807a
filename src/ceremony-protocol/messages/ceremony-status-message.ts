import * as v from 'valibot';
import { canonicalJson } from '../../record/line-format.ts';
import { rosterSchema } from '../roster/schema.ts';
import { personNameSchema } from '../scripts/common-fields.ts';
import {
  decodePasteableMessage,
  parseJsonOrUndefined,
  encodePasteableMessage,
} from './single-line-message-encoding.ts';
import { hasValidCeremonySessionSignature, ceremonySessionSignatureSchema } from './session-signing-key.ts';

/** The administrator's signed message that reports the latest invitation's progress to a running `ceremony join`. */

const statusSchema = v.strictObject({
  status: v.literal(1),
  ceremony: v.string(),
  session: ceremonySessionSignatureSchema,
  /** The sequence number of the latest invitation. */
  invitation: v.number(),
  /** `collecting` while that invitation accepts shares, `working` between invitations. */
  state: v.picklist(['collecting', 'working', 'complete', 'stopped']),
  /** The custodians whose receipts count for that invitation. */
  received: v.array(personNameSchema),
  /** The custodians who may send their share now. */
  turns: v.array(personNameSchema),
  /** Rejected receipts, identified by the digest of their line. */
  refused: v.array(v.strictObject({ digest: v.string(), code: v.pipe(v.string(), v.regex(/^[a-z-]{1,40}$/)) })),
  /** The roster that a completed ceremony has put into effect. */
  roster: v.optional(rosterSchema),
  /** A completed ceremony's record, for the custodians to check and sign. */
  record: v.optional(v.string()),
});

export type CeremonyStatusMessage = v.InferOutput<typeof statusSchema>;

const MESSAGE_KIND = 'quorate-status';

export function renderCeremonyStatusMessage(status: CeremonyStatusMessage): string {
  return encodePasteableMessage(MESSAGE_KIND, canonicalJson(status));
}

/** Returns undefined unless the line is a status message with a valid signature. */
export function parseCeremonyStatusMessage(line: string): CeremonyStatusMessage | undefined {
  const parsed = parseJsonOrUndefined(decodePasteableMessage(MESSAGE_KIND, line));
  const result = v.safeParse(statusSchema, parsed);
  return result.success && hasValidCeremonySessionSignature('status', parsed as CeremonyStatusMessage)
    ? result.output
    : undefined;
}

export const isCeremonyEndMessage = ({ state }: CeremonyStatusMessage): boolean =>
  state === 'complete' || state === 'stopped';

export const buildCeremonyStatusFileName = (ceremony: string): string => `${ceremony}.status`;
