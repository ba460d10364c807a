import { counted } from '../core/layout.ts';
import { isLogin, isRefused } from '../vault/audit/entry.ts';
import { describeGaps, hasAuditEntries, type LogInput, type LogSummary, readLogs } from '../vault/audit/read.ts';
import type { AccessKey } from './keys.ts';

export interface Use {
  /** Milliseconds since 1970. */
  readonly at: number;
  /** The client's address, as the server saw it. */
  readonly from: string | undefined;
}

/** The logins with API keys in a set of audit logs. */
export interface KeyLogins {
  /** The last login by each key's id, which audit logs have in plaintext. */
  readonly lastUses: ReadonlyMap<string, Use>;
  readonly logs: readonly LogSummary[];
  /** The reasons why a login may have been missed. */
  readonly gaps: readonly string[];
}

const KEY_METHODS = new Set(['approle', 'cert']);

/** @throws QuorateError as `readLogs`. */
export async function readKeyLogins(inputs: readonly LogInput[], signal?: AbortSignal): Promise<KeyLogins> {
  const lastUses = new Map<string, Use>();
  // Only the response to a login names the key.
  const unanswered = new Set<string>();
  const logs = await readLogs(
    inputs,
    ({ entry, at }) => {
      if (!isLogin(entry)) return;
      const { id: request = '', mount_type: method = '' } = entry.request;
      if (entry.type === 'response') unanswered.delete(request);
      else if (KEY_METHODS.has(method) && !isRefused(entry)) unanswered.add(request);
      if (entry.type !== 'response' || isRefused(entry)) return;
      // A client certificate's id is its serial number.
      const id = entry.auth?.metadata?.['key'] ?? entry.auth?.metadata?.['serial_number'];
      if (typeof id !== 'string' || at <= (lastUses.get(id)?.at ?? 0)) return;
      lastUses.set(id, { at, from: entry.request.remote_address });
    },
    signal,
  );
  const gaps = logs.flatMap(describeGaps);
  if (logs.length > 0 && !logs.some(hasAuditEntries)) gaps.push('the logs have no audit entry');
  if (unanswered.size > 0) gaps.push(`${counted(unanswered.size, 'login has', 'logins have')} no response in the logs`);
  return { lastUses, logs, gaps };
}

/** Whether the logs show that a key was not used in their time. A key that another tool issued has no id to search for. */
export const isAbsentFromLogs = ({ id }: AccessKey, { lastUses, logs, gaps }: KeyLogins): boolean =>
  id !== undefined && logs.length > 0 && gaps.length === 0 && !lastUses.has(id);
