import { formatCount } from '../core/text-layout.ts';
import { isLoginRequest, isRefusedRequest } from '../vault/audit/entry.ts';
import {
  describeAuditLogGaps,
  hasAuditEntries,
  type AuditLogInput,
  type AuditLogSummary,
  readAuditLogs,
} from '../vault/audit/read.ts';
import type { ApiKey } from './secret-ids.ts';

export interface ApiKeyLastUse {
  /** Milliseconds since 1970. */
  readonly at: number;
  /** The client's address, as the server saw it. */
  readonly from: string | undefined;
}

/** The logins with API keys in a set of audit logs. */
export interface ApiKeyUsage {
  /** The last login by key ID. Audit logs contain the ID in plaintext. */
  readonly lastUses: ReadonlyMap<string, ApiKeyLastUse>;
  readonly logs: readonly AuditLogSummary[];
  /** The reasons why a login may have been missed. */
  readonly gaps: readonly string[];
}

const KEY_METHODS = new Set(['approle', 'cert']);

/** @throws QuorateError as `readAuditLogs`. */
export async function readApiKeyUsage(inputs: readonly AuditLogInput[], signal?: AbortSignal): Promise<ApiKeyUsage> {
  const lastUses = new Map<string, ApiKeyLastUse>();
  // Only the response to a login names the key.
  const pendingLogins = new Set<string>();
  const logs = await readAuditLogs(
    inputs,
    ({ entry, at }) => {
      if (!isLoginRequest(entry)) return;
      const { id: request = '', mount_type: method = '' } = entry.request;
      if (entry.type === 'response') pendingLogins.delete(request);
      else if (KEY_METHODS.has(method) && !isRefusedRequest(entry)) pendingLogins.add(request);
      if (entry.type !== 'response' || isRefusedRequest(entry)) return;
      // A client certificate's id is its serial number.
      const id = entry.auth?.metadata?.['key'] ?? entry.auth?.metadata?.['serial_number'];
      if (typeof id !== 'string' || at <= (lastUses.get(id)?.at ?? 0)) return;
      lastUses.set(id, { at, from: entry.request.remote_address });
    },
    signal,
  );
  const gaps = logs.flatMap(describeAuditLogGaps);
  if (logs.length > 0 && !logs.some(hasAuditEntries)) gaps.push('the logs have no audit entry');
  if (pendingLogins.size > 0)
    gaps.push(`${formatCount(pendingLogins.size, 'login has', 'logins have')} no response in the logs`);
  return { lastUses, logs, gaps };
}

/**
 * Reports whether the logs prove that a key was unused in the period they cover. Keys issued by other tools have no ID
 * to search for.
 */
export const isApiKeyUnusedInAuditLogs = ({ id }: ApiKey, { lastUses, logs, gaps }: ApiKeyUsage): boolean =>
  id !== undefined && logs.length > 0 && gaps.length === 0 && !lastUses.has(id);
