import { type AlertRuleTemplate, describeAuditedRequest, createFindingFromEntry, type WatchRule } from '../rule.ts';
import type { KeyMaterialRequestCategory } from './vault-path-categories.ts';
import { createConfigChangeDeduplicationKeyBuilder } from './deduplicate-config-change-alerts.ts';
import { classifyRequest } from './classify-request.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'key-material',
  severity: 'critical',
  why: 'An exported key or a signed CA certificate works without the server. Deleting a key makes all data encrypted with it unreadable.',
  next: 'Find out who did this. If it was not planned, rotate an exported key, revoke a signed CA certificate, or restore a deleted key from a snapshot.',
  quiet: 3600,
};

const DESCRIPTIONS: Readonly<Record<string, string>> = {
  'export-key': 'key export',
  'delete-key': 'key deletion',
  'sign-ca': 'signing of a CA certificate',
} satisfies Record<KeyMaterialRequestCategory, string>;

/** Reports that a key or a CA leaves the server or is deleted, and refused attempts. */
export function createKeyMaterialRule(): WatchRule {
  const buildSubject = createConfigChangeDeduplicationKeyBuilder();
  return {
    see(entry, at, report) {
      const action = classifyRequest(entry);
      const description = DESCRIPTIONS[action];
      if (description === undefined) return;
      const what = `${description}: ${describeAuditedRequest(entry)}`;
      report(createFindingFromEntry(ADVICE, entry, at, { subject: buildSubject(entry), what, labels: { action } }));
    },
  };
}
