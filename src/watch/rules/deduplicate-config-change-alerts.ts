import { hash } from 'node:crypto';
import * as v from 'valibot';
import type { AuditEntry } from '../../vault/audit/entry.ts';
import { LruMap } from '../lru-map.ts';
import { buildAlertDeduplicationKey, getNamespacedPath } from '../rule.ts';

const MAX_REQUESTS = 1000;

/**
 * Returns a function that builds the alert subject for a change. Changes share an alert only if identity, operation,
 * path and content are the same, so that an open alert hides no other change.
 */
export function createConfigChangeDeduplicationKeyBuilder(): (entry: AuditEntry) => string {
  // Two audit devices log the same request with different HMACs.
  const contentByRequest = new LruMap(MAX_REQUESTS, v.string());
  return (entry) => {
    const { id, operation, data } = entry.request;
    const digest = (): string => hash('sha256', JSON.stringify(data ?? {})).slice(0, 12);
    const content = id === undefined ? digest() : contentByRequest.get(id, digest);
    return buildAlertDeduplicationKey(entry, `${operation} ${getNamespacedPath(entry)} ${content}`);
  };
}
