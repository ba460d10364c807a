import { defined } from '../core/defined.ts';
import { type AuditEntry, identityOf, isLogin, isRefused, pathInMount, whoIs } from '../vault/audit/entry.ts';
import type { Finding } from './finding.ts';

export type Report = (finding: Finding) => void;

/** The log that an entry is from: a file, and the peer that writes it where that is known. */
export interface Source {
  readonly log: string;
  readonly peer?: string;
}

/**
 * Finds something in the logs of all peers. It gets every `response`, and each request that got none (`UnansweredRequests`),
 * without what a standby handed on; each log in its order, the logs mixed. Its memory does not grow with the logs.
 */
export interface Rule {
  /** Whether it also gets the requests by which quorate itself tries the logs (`isCanary`). */
  readonly hearsCanaries?: boolean;
  /** @param at the entry's time, in milliseconds since 1970. */
  see(entry: AuditEntry, at: number, report: Report, source: Source): void;
  /** What it knows, as JSON, for the next start. */
  save?(): unknown;
  /** Takes what `save` gave, perhaps of an earlier version; what it cannot use it leaves out. */
  restore?(saved: unknown): void;
}

/** What all findings of one rule have in common; docs/watch.md explains each under its name. */
export type Advice = Pick<Finding, 'rule' | 'severity' | 'why' | 'next' | 'quiet' | 'releasedWhat'>;

/** What a call shows: who made it, from where, and when. */
export function findingOf(
  advice: Advice,
  entry: AuditEntry,
  at: number,
  seen: Pick<Finding, 'subject' | 'what'> & Partial<Pick<Finding, 'labels' | 'severity' | 'releasedWhat'>>,
): Finding {
  const who = whoIs(entry);
  const from = entry.request.remote_address;
  return {
    ...advice,
    ...seen,
    at,
    request: {
      operation: entry.request.operation,
      path: isLogin(entry) ? loginPath(fullPath(entry)) : fullPath(entry),
      refused: isRefused(entry),
    },
    ...defined({ who, from }),
  };
}

/**
 * The subject of calls that are one alert: about the same, by the same, and refused or not. Otherwise an attempt that
 * failed, which anybody can make, would hide the one that did not.
 */
export const alike = (entry: AuditEntry, about: string): string =>
  [about, identityOf(entry) ?? '', ...(isRefused(entry) ? ['refused'] : [])].join(' ');

/** A path as people know it, from the root namespace on. */
export const fullPath = ({ request }: AuditEntry): string => `${request.namespace?.path ?? ''}${request.path}`;

/** Returns the mount of a request, with its namespace and a final slash. */
export function mountPath(entry: AuditEntry): string {
  const path = fullPath(entry);
  return path.slice(0, path.length - pathInMount(entry).length);
}

/** Removes the name from the path of a login: it may be a password that was typed into the wrong field. */
export const loginPath = (path: string): string => path.replace(/\/login(?:\/.*)?$/s, '/login');

/** Describes a request for an alert. Exceptions in users' files match this text by `about`. */
export const describeRequest = (entry: AuditEntry, detail = ''): string =>
  `${entry.request.operation} ${fullPath(entry)}${detail}${isRefused(entry) ? ', which was refused' : ''}`;

/** Whether a call could change something. */
export const isWrite = ({ request }: AuditEntry): boolean =>
  !/^(?:read|list|scan|help|header)$/.test(request.operation);
