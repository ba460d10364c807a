import { rethrowUnexpected } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding } from '../../core/diagnostic-finding.ts';
import {
  describeAuditLogGaps,
  type AuditLogInput,
  readAuditLogs,
  UNREADABLE_LOG_HINT,
} from '../../vault/audit/read.ts';

const AUDIT_LOG_CHECK = { code: 'audit-log', subject: 'audit log' };

/** Compares this machine's address with the one that the servers logged for `path`, which only this check has used. */
export async function checkAuditLogClientAddress(
  logs: readonly AuditLogInput[],
  path: string,
  ownAddress: string,
): Promise<Finding> {
  const loggedAddresses = new Set<string>();
  try {
    const summaries = await readAuditLogs(logs, ({ entry: { request } }) => {
      if (request.path === path) loggedAddresses.add(request.remote_address ?? 'none');
    });
    const gaps = summaries.flatMap(describeAuditLogGaps);
    if (gaps.length > 0) return errorFinding(AUDIT_LOG_CHECK, gaps.join('. '), UNREADABLE_LOG_HINT);
  } catch (error) {
    rethrowUnexpected(error);
    return errorFinding(AUDIT_LOG_CHECK, error.message, error.hint ?? UNREADABLE_LOG_HINT);
  }
  if (loggedAddresses.size === 0) {
    return errorFinding(
      AUDIT_LOG_CHECK,
      'has no entry for the test request that quorate just sent',
      "Pass the active node's current audit log to --audit-log.",
    );
  }
  const [first = ''] = loggedAddresses;
  if (loggedAddresses.size === 1 && first === ownAddress)
    return okFinding(AUDIT_LOG_CHECK, `records ${ownAddress} as the client address`);
  return errorFinding(
    AUDIT_LOG_CHECK,
    `records ${[...loggedAddresses].join(', ')} as the client address, but this machine's address is ${ownAddress}`,
    "Check send-proxy-v2 in haproxy.cfg, and the listener's proxy_protocol_authorized_addrs.",
  );
}
