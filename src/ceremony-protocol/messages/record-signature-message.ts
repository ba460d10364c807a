import * as v from 'valibot';
import { personNameSchema } from '../scripts/common-fields.ts';
import {
  encodePasteableMessage,
  parseJsonOrUndefined,
  decodePasteableMessage,
} from './single-line-message-encoding.ts';

/** A custodian's signature of the closed record, on its way to the administrator. */

const MESSAGE_KIND = 'quorate-signature';
export const RECORD_SIGNATURE_SUFFIX = '.signature';

const messageSchema = v.strictObject({
  custodian: personNameSchema,
  signature: v.pipe(v.string(), v.maxLength(16 << 10)),
});

type RecordSignatureMessage = v.InferOutput<typeof messageSchema>;

export const renderRecordSignatureMessage = (message: RecordSignatureMessage): string =>
  encodePasteableMessage(MESSAGE_KIND, JSON.stringify(message));

/** Returns undefined if the line is another message. The signature is not verified. */
export function parseRecordSignatureMessage(line: string): RecordSignatureMessage | undefined {
  const result = v.safeParse(messageSchema, parseJsonOrUndefined(decodePasteableMessage(MESSAGE_KIND, line)));
  return result.success ? result.output : undefined;
}
