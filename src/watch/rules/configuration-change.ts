import { isRefusedRequest } from '../../vault/audit/entry.ts';
import type { AlertSeverity } from '../finding.ts';
import {
  type AlertRuleTemplate,
  describeAuditedRequest,
  createFindingFromEntry,
  getNamespacedPath,
  type WatchRule,
} from '../rule.ts';
import type { ConfigurationChangeKind } from './vault-path-categories.ts';
import { createConfigChangeDeduplicationKeyBuilder } from './deduplicate-config-change-alerts.ts';
import { classifyRequest } from './classify-request.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'configuration',
  severity: 'warning',
  why: 'Policies, auth methods, roles, keys and plugins control access. An attacker who changes them can gain any access.',
  next: 'Find out who made the change, and compare the server with your reviewed configuration files.',
  quiet: 3600,
};

const SEVERITIES: Readonly<Record<string, AlertSeverity>> = {
  audit: 'critical',
  plugin: 'critical',
  policy: 'warning',
  login: 'warning',
  mount: 'warning',
  server: 'warning',
  engine: 'warning',
  role: 'warning',
  key: 'warning',
} satisfies Record<ConfigurationChangeKind, AlertSeverity>;

/**
 * Reports changes of the configuration, and refused attempts to change auditing.
 * @param findWriter returns the command that is known to write a path, such as `quorate shares setup`.
 */
export function createConfigurationChangeRule(
  findWriter: (path: string) => string | undefined = () => undefined,
): WatchRule {
  const buildSubject = createConfigChangeDeduplicationKeyBuilder();
  return {
    see(entry, at, report) {
      const change = classifyRequest(entry);
      const severity = SEVERITIES[change];
      // The server tests a new audit device with a request that has no address.
      if (severity === undefined || entry.request.remote_address === undefined) return;
      if (isRefusedRequest(entry) && change !== 'audit') return;
      const writer = findWriter(getNamespacedPath(entry));
      const request = describeAuditedRequest(entry, writer === undefined ? '' : `, as ${writer} does`);
      const what = isRefusedRequest(entry) ? `attempt to change auditing: ${request}` : `${change} changed: ${request}`;
      report(
        createFindingFromEntry(ADVICE, entry, at, { subject: buildSubject(entry), severity, what, labels: { change } }),
      );
    },
  };
}
