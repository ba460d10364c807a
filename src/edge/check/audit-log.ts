import { fault, type Finding, ok } from '../../core/finding.ts';
import { parseEntry } from '../../vault/audit/entry.ts';

/** Opens a copy of a server's audit log, and yields its lines. */
export type AuditLog = () => AsyncIterable<string>;

/** Compares this machine's address with the one that the servers logged for `path`, which only this check has used. */
export async function checkLoggedAddress(
  logs: readonly AuditLog[],
  path: string,
  ownAddress: string,
): Promise<Finding> {
  const seen = new Set<string>();
  for (const lines of logs) {
    for await (const line of lines()) {
      if (!line.includes(path)) continue;
      const request = parseEntry(Buffer.from(line))?.request;
      if (request?.path === path) seen.add(request.remote_address ?? 'none');
    }
  }
  if (seen.size === 0) {
    return fault('audit log', 'has no entry of this check', "Give the active node's current audit log.");
  }
  const [first = ''] = seen;
  if (seen.size === 1 && first === ownAddress) return ok('audit log', `has ${ownAddress} as the client's address`);
  return fault(
    'audit log',
    `has ${[...seen].join(', ')} as the client's address, and this machine has ${ownAddress}`,
    "Check send-proxy-v2 in haproxy.cfg, and the listener's proxy_protocol_authorized_addrs.",
  );
}
