import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { QuorateError } from '../../core/errors.ts';

/** Size limits: the line is pasted into a chat, and the decoded document is held in memory. */
const MAX_LINE_CHARACTERS = 256 << 10;
const MAX_DECODED_BYTES = 1 << 20;

/**
 * Encodes text as one line to paste or send as a file: `KIND:` and the deflated text in base64url, which chat programs
 * do not reformat.
 * @throws QuorateError `document-invalid` if the receiver would refuse the line for its size.
 */
export function encodePasteableMessage(kind: string, text: string): string {
  const line = `${kind}:${deflateRawSync(Buffer.from(text)).toString('base64url')}`;
  // A file adds a line ending.
  if (line.length + 2 <= MAX_LINE_CHARACTERS && Buffer.byteLength(text) <= MAX_DECODED_BYTES) return line;
  throw new QuorateError('document-invalid', `the ${kind} message is too large to send`, {
    hint: 'Use a shorter script, or fewer remote custodians.',
  });
}

/** Decodes such a line, ignoring whitespace added by pasting. Returns undefined if the line is not valid. */
export function decodePasteableMessage(kind: string, line: string): string | undefined {
  if (line.length > MAX_LINE_CHARACTERS) return undefined;
  const [, payload] = new RegExp(`^${kind}:([A-Za-z0-9_-]+)$`).exec(line.replaceAll(/\s/g, '')) ?? [];
  if (payload === undefined) return undefined;
  try {
    const bytes = inflateRawSync(Buffer.from(payload, 'base64url'), { maxOutputLength: MAX_DECODED_BYTES });
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** Parses JSON. Returns undefined for missing or invalid text. */
export function parseJsonOrUndefined(text: string | undefined): unknown {
  try {
    return text === undefined ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}
