import { omitUndefined } from '../core/omit-undefined.ts';
import {
  type AuditEntry,
  getClientIdentity,
  isLoginRequest,
  isRefusedRequest,
  getMountRelativePath,
  formatClientName,
} from '../vault/audit/entry.ts';
import type { WatchFinding } from './finding.ts';

export type FindingReporter = (finding: WatchFinding) => void;

/** The origin of an entry: the log file and, if known, the peer that writes it. */
export interface AuditLogSource {
  readonly log: string;
  readonly peer?: string;
}

/**
 * A detector that runs on the logs of all peers. It receives every `response` and each unanswered request
 * (`PendingRequestBuffer`), except those that a standby forwarded. Each log arrives in order, interleaved with the
 * others. Its memory must not grow with the logs.
 */
export interface WatchRule {
  /** Whether the rule also receives quorate's own canary requests (`isCanaryRequest`). */
  readonly hearsCanaries?: boolean;
  /** @param at the entry's time, in milliseconds since 1970. */
  see(entry: AuditEntry, at: number, report: FindingReporter, source: AuditLogSource): void;
  /** Returns the rule's state as JSON, for the next start. */
  save?(): unknown;
  /** Restores the state from `save`, possibly of an earlier version, and ignores invalid parts. */
  restore?(saved: unknown): void;
}

/** The fields shared by all findings of a rule. docs/watch.md explains each rule under its name. */
export type AlertRuleTemplate = Pick<WatchFinding, 'rule' | 'severity' | 'why' | 'next' | 'quiet' | 'releasedWhat'>;

/** Creates a finding from an audit entry, with the request's client, address and time. */
export function createFindingFromEntry(
  advice: AlertRuleTemplate,
  entry: AuditEntry,
  at: number,
  details: Pick<WatchFinding, 'subject' | 'what'> & Partial<Pick<WatchFinding, 'labels' | 'severity' | 'releasedWhat'>>,
): WatchFinding {
  const who = formatClientName(entry);
  const from = entry.request.remote_address;
  return {
    ...advice,
    ...details,
    at,
    request: {
      operation: entry.request.operation,
      path: isLoginRequest(entry) ? stripUsernameFromLoginPath(getNamespacedPath(entry)) : getNamespacedPath(entry),
      refused: isRefusedRequest(entry),
    },
    ...omitUndefined({ who, from }),
  };
}

/**
 * Builds an alert subject from the topic, the client and whether the request was rejected. Without the last, a failed
 * attempt, which any client can make, would hide a successful one.
 */
export const buildAlertDeduplicationKey = (entry: AuditEntry, topic: string): string =>
  [topic, getClientIdentity(entry) ?? '', ...(isRefusedRequest(entry) ? ['refused'] : [])].join(' ');

/** Returns a request's full path from the root namespace. */
export const getNamespacedPath = ({ request }: AuditEntry): string => `${request.namespace?.path ?? ''}${request.path}`;

/** Returns the mount of a request, with its namespace and a final slash. */
export function getRequestMountPath(entry: AuditEntry): string {
  const path = getNamespacedPath(entry);
  return path.slice(0, path.length - getMountRelativePath(entry).length);
}

/** Removes the user name from a login path: it may be a password that was typed into the wrong field. */
export const stripUsernameFromLoginPath = (path: string): string => path.replace(/\/login(?:\/.*)?$/s, '/login');

/** Describes a request for an alert. Exceptions in users' files match this text by `about`. */
export const describeAuditedRequest = (entry: AuditEntry, detail = ''): string =>
  `${entry.request.operation} ${getNamespacedPath(entry)}${detail}${isRefusedRequest(entry) ? ', which was refused' : ''}`;

/** Reports whether a request's operation can change state. */
export const isWriteRequest = ({ request }: AuditEntry): boolean =>
  !/^(?:read|list|scan|help|header)$/.test(request.operation);
