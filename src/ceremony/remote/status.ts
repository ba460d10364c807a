import * as v from 'valibot';
import { canonicalJson } from '../record/line.ts';
import { rosterSchema } from '../roster/schema.ts';
import { personName } from '../script.ts';
import { fromLine, parseJson, toLine } from './armour.ts';
import { hasValidSignature, sessionSchema } from './session-key.ts';

/** The administrator's signed message that tells an open `ceremony join` how the latest invitation stands. */

const statusSchema = v.strictObject({
  status: v.literal(1),
  ceremony: v.string(),
  session: sessionSchema,
  /** The sequence number of the latest invitation. */
  invitation: v.number(),
  /** `collecting` while that invitation wants shares, `working` between invitations. */
  state: v.picklist(['collecting', 'working', 'complete', 'stopped']),
  /** The custodians whose receipts count for that invitation. */
  received: v.array(personName),
  /** The custodians who may send their share now. */
  turns: v.array(personName),
  /** Receipts that were refused, by the digest of their line. */
  refused: v.array(v.strictObject({ digest: v.string(), code: v.pipe(v.string(), v.regex(/^[a-z-]{1,40}$/)) })),
  /** The roster that a complete ceremony has put into effect. */
  roster: v.optional(rosterSchema),
});

export type Status = v.InferOutput<typeof statusSchema>;

const KIND = 'quorate-status';

export function renderStatus(status: Status): string {
  return toLine(KIND, canonicalJson(status));
}

/** Returns undefined unless the line is a status message with a valid signature. */
export function parseStatus(line: string): Status | undefined {
  const parsed = parseJson(fromLine(KIND, line));
  const checked = v.safeParse(statusSchema, parsed);
  return checked.success && hasValidSignature('status', parsed as Status) ? checked.output : undefined;
}

export const isFinal = ({ state }: Status): boolean => state === 'complete' || state === 'stopped';

export const statusFileName = (ceremony: string): string => `${ceremony}.status`;
