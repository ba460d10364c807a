import {
  type AlertRuleTemplate,
  buildAlertDeduplicationKey,
  describeAuditedRequest,
  createFindingFromEntry,
  isWriteRequest,
  type WatchRule,
} from '../rule.ts';
import type { PrivilegedRequestCategory } from './vault-path-categories.ts';
import { createConfigChangeDeduplicationKeyBuilder } from './deduplicate-config-change-alerts.ts';
import { classifyRequest } from './classify-request.ts';
import { OrphanTokenDetector } from './orphan-tokens.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'privileged-path',
  severity: 'critical',
  why: "These requests bypass policies or revocation: they read or copy the storage, revoke other clients' credentials, or create a token that outlives its creator's.",
  next: 'Find out who made the request. For a backup, add an exception. Otherwise revoke the token, and treat the secrets that it could access as compromised.',
  quiet: 3600,
};

/** Exceptions in users' files match these texts by `about`. */
const DESCRIPTIONS: Readonly<Record<string, string>> = {
  'raw': 'raw storage',
  'snapshot': 'a snapshot of everything',
  'memory': "the server's memory",
  'remove-peer': 'a peer removed',
  'mass-revoke': 'credentials of many revoked at once',
  'orphan': 'a token that outlives its maker',
  'step-down': 'the leader stepped down',
} satisfies Record<PrivilegedRequestCategory, string>;

/** Reports requests that bypass policies, and refused attempts. */
export function createPrivilegedPathRule(): WatchRule {
  const buildSubject = createConfigChangeDeduplicationKeyBuilder();
  const orphans = new OrphanTokenDetector();
  return {
    ...orphans.memory,
    see(entry, at, report) {
      const description = DESCRIPTIONS[classifyRequest(entry)] ?? orphans.describe(entry);
      if (description === undefined) return;
      // A dump of the raw storage is thousands of reads, and one alert.
      const subject = isWriteRequest(entry) ? buildSubject(entry) : buildAlertDeduplicationKey(entry, description);
      report(
        createFindingFromEntry(ADVICE, entry, at, {
          subject,
          what: `${description}: ${describeAuditedRequest(entry)}`,
        }),
      );
    },
  };
}
