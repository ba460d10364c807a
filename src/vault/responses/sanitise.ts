const MAX_LINE_CHARACTERS = 300;
const MAX_LINES = 5;
const REDACTED = '[redacted]';

/** Text that could be a token, a share or a password hash: 20 or more base64 or hexadecimal characters. */
const SECRET_LIKE_RUN = /[A-Za-z0-9+/_=-]{20,}/g;
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
/** Tokens of both products, including short ones, by prefix: `s.`, `hvs.`, `b.`, `hvb.`, `r.`, `hvr.`. */
const TOKEN = /\b(?:hv)?[sbr]\.[A-Za-z0-9_-]{8,}/g;
/** Control characters, which could manipulate a terminal, and bidirectional text marks. */
const CONTROL = /[\u0000-\u0020\u007f-\u009f\u200e\u200f\u2028-\u202e\u2066-\u2069]+/g;

/**
 * Makes a server's text safe to print: one line of at most 300 characters, without control characters or anything that
 * looks like a token or share. UUIDs are kept: nonces are not secret, and participants compare them.
 */
export function sanitiseServerText(text: string): string {
  const line = text.replace(CONTROL, ' ').trim().replace(TOKEN, REDACTED).replace(SECRET_LIKE_RUN, redactRun);
  return line.length > MAX_LINE_CHARACTERS ? `${line.slice(0, MAX_LINE_CHARACTERS - 1)}…` : line;
}

/** Sanitises the first five of a server's error or warning lines. Ignores values that are not strings in a list. */
export function sanitiseServerLines(lines: unknown): readonly string[] {
  if (!Array.isArray(lines)) return [];
  return lines
    .filter((line) => typeof line === 'string')
    .slice(0, MAX_LINES)
    .map(sanitiseServerText);
}

/** Overwrites every occurrence of `secret` in `bytes` with asterisks, in case the server echoed it. */
export function maskSecretBytes(bytes: Uint8Array, secret: Uint8Array): void {
  if (secret.length < 4) return;
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  // Advance past each match: a secret that consists of asterisks still matches after masking.
  for (let at = view.indexOf(secret); at !== -1; at = view.indexOf(secret, at + 1)) {
    view.fill(0x2a, at, at + secret.length);
  }
}

// Keep lower-case words joined by dashes or slashes, without digits: they are paths or policy names.
function redactRun(run: string): string {
  return UUID.test(run) || /^[a-z/_=-]+$/.test(run) ? run : REDACTED;
}
