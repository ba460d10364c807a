import { isLogin, isRefused } from '../vault/audit/entry.ts';
import { describeGaps, type LogInput, type LogSummary, readLogs } from '../vault/audit/read.ts';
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

/** @throws QuorateError as `readLogs`. */
export async function readKeyLogins(inputs: readonly LogInput[], signal?: AbortSignal): Promise<KeyLogins> {
  const lastUses = new Map<string, Use>();
  const logs = await readLogs(
    inputs,
    ({ entry, at }) => {
      if (entry.type !== 'response' || !isLogin(entry) || isRefused(entry)) return;
      // A client certificate's id is its serial number.
      const id = entry.auth?.metadata?.['key'] ?? entry.auth?.metadata?.['serial_number'];
      if (typeof id !== 'string' || at <= (lastUses.get(id)?.at ?? 0)) return;
      lastUses.set(id, { at, from: entry.request.remote_address });
    },
    signal,
  );
  const isEmpty = logs.length > 0 && logs.every(({ from, isOfServer }) => from === undefined || isOfServer);
  return {
    lastUses,
    logs,
    gaps: [...logs.flatMap(describeGaps), ...(isEmpty ? ['the logs have no audit entry'] : [])],
  };
}

/** Whether the logs show that a key was not used in their time. A key that another tool issued has no id to search for. */
export const isAbsentFromLogs = ({ id }: AccessKey, { lastUses, logs, gaps }: KeyLogins): boolean =>
  id !== undefined && logs.length > 0 && gaps.length === 0 && !lastUses.has(id);
