import type { AuditEntry } from '../vault/audit-entry.ts';

/** How a server's own log begins: with what it prints at its start, or a line in one of its two formats. */
const SERVER_LINE = /^==> |\d{4}-\d\d-\d\dT\S+ \[(?:TRACE|DEBUG|INFO|WARN|ERROR)\] |^\{"@level":"/;
/** In both formats, also behind what syslog puts before a line. */
const REKEY =
  /(?:(?<plain>\d{4}-\d\d-\d\dT\S+) \[INFO\] +core: rekey initialized: nonce=|^\{.*"@message":"rekey initialized".*"@timestamp":"(?<json>[^"]+)".*"nonce":")(?<nonce>[\da-f-]{36})\b/;

export const isServerLine = (line: Buffer): boolean => SERVER_LINE.test(line.toString('latin1', 0, 200));

/**
 * Vault writes a rekey that needs no token into no audit log, but into its own. Returns it as the entry that an audit log
 * would have. Undefined for all other lines.
 */
export function rekeyIn(line: Buffer): AuditEntry | undefined {
  if (!line.includes('rekey initialized')) return undefined;
  const { plain, json, nonce } = REKEY.exec(line.toString())?.groups ?? {};
  const at = new Date(plain ?? json ?? '');
  return nonce === undefined || Number.isNaN(at.getTime()) ? undefined : rekeyEntry(nonce, at);
}

/** The start of a rotation as an audit log would have it, with its nonce in clear. */
export const rekeyEntry = (nonce: string, at: Date): AuditEntry => ({
  type: 'response',
  time: at.toISOString(),
  request: { id: nonce, operation: 'update', path: 'sys/rekey/init', data: { nonce } },
});
