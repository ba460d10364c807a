import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** Size limits: the line is pasted into a chat, and the decoded document is held in memory. */
const MAX_LINE_CHARACTERS = 256 << 10;
const MAX_DECODED_BYTES = 1 << 20;

/**
 * Encodes text as one line to paste or send as a file: `KIND:` and the deflated text in base64url, which chat programs
 * do not reformat.
 */
export function encodePasteableMessage(kind: string, text: string): string {
  return `${kind}:${deflateRawSync(Buffer.from(text)).toString('base64url')}`;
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
