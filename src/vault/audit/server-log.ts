import type { AuditEntry } from './entry.ts';

/** The server's startup banner, or a line of its log in the text format, also behind a collector's prefix. */
const SERVER_LINE = /(?:^|\s)==> |\d{4}-\d\d-\d\dT\S+ \[(?:TRACE|DEBUG|INFO|WARN|ERROR)\] /;
/** Longer than the prefix of any collector. */
const MAX_PREFIX_CHARACTERS = 600;
const REKEY_LINE = /(\d{4}-\d\d-\d\dT\S+) \[INFO\] +core: rekey initialized: nonce=([\da-f-]{36})\b/;

type Fields = Readonly<Record<string, unknown>>;

export const isTextServerLogLine = (line: string): boolean => SERVER_LINE.test(line.slice(0, MAX_PREFIX_CHARACTERS));

/** Whether an object is a line of the server's log with `log_format = "json"`. */
export const isJsonServerLogLine = (line: Fields): boolean =>
  typeof line['@level'] === 'string' && typeof line['@message'] === 'string';

/**
 * Vault writes a rekey that needs no token only into its server log. Returns the entry that an audit log would have for
 * such a line, and undefined for all other lines.
 */
export function parseRekeyLogLine(line: string | Fields): AuditEntry | undefined {
  const [time, nonce] = findRekey(line);
  const at = new Date(typeof time === 'string' ? time : '');
  return typeof nonce !== 'string' || Number.isNaN(at.getTime()) ? undefined : createRekeyAuditEntry(nonce, at);
}

function findRekey(line: string | Fields): readonly unknown[] {
  if (typeof line === 'string') return REKEY_LINE.exec(line.slice(0, 2 * MAX_PREFIX_CHARACTERS))?.slice(1) ?? [];
  return line['@message'] === 'rekey initialized' ? [line['@timestamp'], line['nonce']] : [];
}

/** The start of a rekey as an audit log would have it, with its nonce in plaintext. */
export const createRekeyAuditEntry = (nonce: string, at: Date): AuditEntry => ({
  type: 'response',
  time: at.toISOString(),
  request: { id: nonce, operation: 'update', path: 'sys/rekey/init', data: { nonce } },
});

export const isRekeyFromServerLog = ({ request }: AuditEntry): boolean =>
  request.id !== undefined && request.id === request.data?.['nonce'] && request.remote_address === undefined;
