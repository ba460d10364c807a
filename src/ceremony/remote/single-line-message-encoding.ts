import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** A line is pasted into a chat, and an unpacked document held in memory: neither is large. */
const MAX_LINE_CHARACTERS = 256 << 10;
const MAX_DECODED_BYTES = 1 << 20;

/**
 * One line of text that people paste and send as a file: `KIND:` and the packed text in base64url, which no chat
 * program breaks or beautifies.
 */
export function encodePasteableMessage(kind: string, text: string): string {
  return `${kind}:${deflateRawSync(Buffer.from(text)).toString('base64url')}`;
}

/** The text of a line, blanks and line breaks from a paste left out; undefined when it is no such line. */
export function decodePasteableMessage(kind: string, line: string): string | undefined {
  if (line.length > MAX_LINE_CHARACTERS) return undefined;
  const [, packed] = new RegExp(`^${kind}:([A-Za-z0-9_-]+)$`).exec(line.replaceAll(/\s/g, '')) ?? [];
  if (packed === undefined) return undefined;
  try {
    const bytes = inflateRawSync(Buffer.from(packed, 'base64url'), { maxOutputLength: MAX_DECODED_BYTES });
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** What a document says; undefined where it is none. */
export function parseJsonOrUndefined(text: string | undefined): unknown {
  try {
    return text === undefined ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}
