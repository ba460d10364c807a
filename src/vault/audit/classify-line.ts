import { isRecord } from '../responses/field-reader.ts';
import {
  type LogCollectorLine,
  hasLogCollectorPrefix,
  isSyslogDroppedMessagesNotice,
  unwrapCriLogLine,
  unwrapJsonLogLine,
} from './log-collectors.ts';
import { type AuditEntry, isAuditEntry } from './entry.ts';
import { isJsonServerLogLine, isTextServerLogLine, parseRekeyLogLine } from './server-log.ts';

type Fields = Readonly<Record<string, unknown>>;

/** The content of one line of a log. */
export type ClassifiedLogLine =
  | { readonly kind: 'entry'; readonly entry: AuditEntry }
  /** A line of the server's own log. `entry` represents an operation that appears only in this log. */
  | { readonly kind: 'server'; readonly entry: AuditEntry | undefined }
  | { readonly kind: 'collected'; readonly line: LogCollectorLine }
  /** Output without any trace of an entry. Without a collector's prefix it may still be damage in an audit file. */
  | { readonly kind: 'other'; readonly hasPrefix: boolean }
  /** `entry` is a whole entry that follows a truncated one on the same line. */
  | { readonly kind: 'unreadable'; readonly entry?: AuditEntry };

/** Text that an entry has in any encoding that keeps words readable: escaped JSON, JSONx, CSV, logfmt. */
const ENTRY_TRACE = /hmac-sha256|<json:|\btype\W{1,16}(?:request|response)\b|client_token|mount_type/;
/** Signs of content that cannot be inspected: JSON that does not parse, or binary data. */
const OPAQUE = /\{\\*"|[\0-\x08\ufffd]/;
/** A long run of encoded data, such as base64, which could hide an entry. */
const BLOB = /(?<![\w+/=-])[\w+/=-]{200}/;
/** Bounds the work for one line. A prefix has few objects, and a truncated entry in front is recognised by its start. */
const MAX_PARSE_ATTEMPTS = 4;
/** Servers write these fields first: OpenBao `time`, and Vault the first in alphabetical order. */
const ENTRY_START = /\{"(?:time|auth|error)":/g;

const UNREADABLE = { kind: 'unreadable' } as const;

/** Finds the audit entry in a line, or determines why the line has none. */
export function classifyLogLine(line: string | Fields): ClassifiedLogLine {
  if (typeof line !== 'string') return classifyObject(line) ?? classifyOther(JSON.stringify(line), false);
  if (line.startsWith('{')) {
    const object = parseObject(line);
    if (object !== undefined) return classifyObject(object) ?? classifyOther(line, false);
  }
  const cri = unwrapCriLogLine(line);
  if (cri !== undefined) return { kind: 'collected', line: cri };
  return classifyPrefixed(line) ?? classifyText(line);
}

function classifyObject(object: Fields): ClassifiedLogLine | undefined {
  if (isAuditEntry(object)) return { kind: 'entry', entry: object };
  if (isJsonServerLogLine(object)) return { kind: 'server', entry: parseRekeyLogLine(object) };
  const line = unwrapJsonLogLine(object);
  if (line === undefined) return undefined;
  // A log shipper that parsed the entry into separate fields may have left unrelated text in the content field.
  const { content } = line;
  const isEntryOutsideContent =
    !ENTRY_TRACE.test(typeof content === 'string' ? content : JSON.stringify(content)) &&
    ENTRY_TRACE.test(JSON.stringify(object));
  return isEntryOutsideContent ? UNREADABLE : { kind: 'collected', line };
}

/** Handles a JSON object behind any text: the `prefix` of the audit device, or the header of a collector. */
function classifyPrefixed(line: string): ClassifiedLogLine | undefined {
  const end = line.lastIndexOf('}') + 1;
  const starts = [line.indexOf('{"'), ...findEntryStarts(line)];
  for (const start of new Set(starts.filter((one) => one !== -1 && one < end))) {
    const json = line.slice(start, end);
    const object = parseObject(json);
    if (object === undefined) continue;
    const surroundingText = `${line.slice(0, start)} ${line.slice(end)}`;
    const content = classifyObject(object);
    if (content?.kind !== 'entry' && isTextServerLogLine(surroundingText)) return undefined;
    if (ENTRY_TRACE.test(surroundingText) || OPAQUE.test(surroundingText)) {
      return content?.kind === 'entry' ? { kind: 'unreadable', entry: content.entry } : UNREADABLE;
    }
    return content ?? classifyOther(json, hasLogCollectorPrefix(line));
  }
  return undefined;
}

function findEntryStarts(line: string): number[] {
  const starts: number[] = [];
  for (const { index } of line.matchAll(ENTRY_START)) if (starts.push(index) === MAX_PARSE_ATTEMPTS) break;
  return starts;
}

function classifyText(line: string): ClassifiedLogLine {
  // The server quotes paths and errors, so only an HMAC or an entry's start shows that an entry is mixed into its line.
  if (isTextServerLogLine(line) && !line.includes('hmac-sha256:') && findEntryStarts(line).length === 0) {
    return { kind: 'server', entry: parseRekeyLogLine(line) };
  }
  return OPAQUE.test(line) || isSyslogDroppedMessagesNotice(line)
    ? UNREADABLE
    : classifyOther(line, hasLogCollectorPrefix(line));
}

const classifyOther = (text: string, hasPrefix: boolean): ClassifiedLogLine =>
  ENTRY_TRACE.test(text) || BLOB.test(text) ? UNREADABLE : { kind: 'other', hasPrefix };

function parseObject(text: string): Fields | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isRecord(value) ? value : undefined;
  } catch {
    return undefined;
  }
}
