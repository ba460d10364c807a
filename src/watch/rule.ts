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

/** The log that an entry is from: a file, and the peer that writes it where that is known. */
export interface AuditLogSource {
  readonly log: string;
  readonly peer?: string;
}

/**
 * Finds something in the logs of all peers. It gets every `response`, and each request that got none (`PendingRequestBuffer`),
 * without what a standby handed on; each log in its order, the logs mixed. Its memory does not grow with the logs.
 */
export interface WatchRule {
  /** Whether it also gets the requests by which quorate itself tries the logs (`isCanaryRequest`). */
  readonly hearsCanaries?: boolean;
  /** @param at the entry's time, in milliseconds since 1970. */
  see(entry: AuditEntry, at: number, report: FindingReporter, source: AuditLogSource): void;
  /** What it knows, as JSON, for the next start. */
  save?(): unknown;
  /** Takes what `save` gave, perhaps of an earlier version; what it cannot use it leaves out. */
  restore?(saved: unknown): void;
}

/** What all findings of one rule have in common; docs/watch.md explains each under its name. */
export type AlertRuleTemplate = Pick<WatchFinding, 'rule' | 'severity' | 'why' | 'next' | 'quiet' | 'releasedWhat'>;

/** What a call shows: who made it, from where, and when. */
export function createRequestFinding(
  advice: AlertRuleTemplate,
  entry: AuditEntry,
  at: number,
  seen: Pick<WatchFinding, 'subject' | 'what'> & Partial<Pick<WatchFinding, 'labels' | 'severity' | 'releasedWhat'>>,
): WatchFinding {
  const who = formatClientName(entry);
  const from = entry.request.remote_address;
  return {
    ...advice,
    ...seen,
    at,
    request: {
      operation: entry.request.operation,
      path: isLoginRequest(entry) ? stripLoginUsername(getNamespacedPath(entry)) : getNamespacedPath(entry),
      refused: isRefusedRequest(entry),
    },
    ...omitUndefined({ who, from }),
  };
}

/**
 * The subject of calls that are one alert: about the same, by the same, and refused or not. Otherwise an attempt that
 * failed, which anybody can make, would hide the one that did not.
 */
export const buildAlertDeduplicationKey = (entry: AuditEntry, about: string): string =>
  [about, getClientIdentity(entry) ?? '', ...(isRefusedRequest(entry) ? ['refused'] : [])].join(' ');

/** A path as people know it, from the root namespace on. */
export const getNamespacedPath = ({ request }: AuditEntry): string => `${request.namespace?.path ?? ''}${request.path}`;

/** Returns the mount of a request, with its namespace and a final slash. */
export function getRequestMountPath(entry: AuditEntry): string {
  const path = getNamespacedPath(entry);
  return path.slice(0, path.length - getMountRelativePath(entry).length);
}

/** Removes the name from the path of a login: it may be a password that was typed into the wrong field. */
export const stripLoginUsername = (path: string): string => path.replace(/\/login(?:\/.*)?$/s, '/login');

/** Describes a request for an alert. Exceptions in users' files match this text by `about`. */
export const describeAuditedRequest = (entry: AuditEntry, detail = ''): string =>
  `${entry.request.operation} ${getNamespacedPath(entry)}${detail}${isRefusedRequest(entry) ? ', which was refused' : ''}`;

/** Whether a call could change something. */
export const isWriteRequest = ({ request }: AuditEntry): boolean =>
  !/^(?:read|list|scan|help|header)$/.test(request.operation);
