import type { CustomAlertRule } from '../../config/audit-watch.ts';
import { type AuditEntry, getMountRelativePath } from '../../vault/audit/entry.ts';
import { compilePathPatterns } from '../path-pattern.ts';
import {
  type AlertRuleTemplate,
  buildAlertDeduplicationKey,
  describeAuditedRequest,
  createFindingFromEntry,
  getNamespacedPath,
  isWriteRequest,
  getRequestMountPath,
  type WatchRule,
} from '../rule.ts';
import { createConfigChangeDeduplicationKeyBuilder } from './deduplicate-config-change-alerts.ts';

/**
 * Creates a rule from `quorate.yaml`, which reports requests for the given paths.
 * @param warn called once if the log shows that the rule names a KV secret as `vault kv` does, and so misses it.
 */
export function createCustomRule(
  { name, severity, paths, operations, why, next }: CustomAlertRule,
  warn: (problem: string) => void = () => undefined,
): WatchRule {
  const advice: AlertRuleTemplate = { rule: name, severity, why, next, quiet: 3600 };
  const pattern = compilePathPatterns(paths);
  const buildSubject = createConfigChangeDeduplicationKeyBuilder();
  let hasWarned = false;
  return {
    see(entry, at, report) {
      const { operation } = entry.request;
      const path = getNamespacedPath(entry);
      if (!(operations?.some((one) => one === operation) ?? true)) return;
      if (pattern.test(path)) {
        const subject = isWriteRequest(entry) ? buildSubject(entry) : buildAlertDeduplicationKey(entry, path);
        report(createFindingFromEntry(advice, entry, at, { subject, what: describeAuditedRequest(entry) }));
        return;
      }
      const [mount, secret] = hasWarned ? [] : splitKvPath(entry);
      if (mount === undefined || !pattern.test(`${mount}${secret}`)) return;
      hasWarned = true;
      warn(
        `the rule ${name} does not match the intended secrets: in a KV version 2 engine their paths start with ${mount}data/`,
      );
    },
  };
}

/** Splits the path of a KV secret of version 2 around its `data/`. */
function splitKvPath(entry: AuditEntry): readonly [mount: string, secret: string] | readonly [] {
  const relative = entry.request.mount_type === 'kv' ? getMountRelativePath(entry) : '';
  return relative.startsWith('data/') ? [getRequestMountPath(entry), relative.slice('data/'.length)] : [];
}
